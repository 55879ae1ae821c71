# Append this to holdfast.yaml, with your regions and namespaces, and add warm-standby.values.yaml to the values of both regions.
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: gitea }
spec:
  objectives: { availability: 99.9%, rto: 15s, rpo: 0s }
  dataStores: [shop-db]
  endpoints:
    - region: west
      url: http://gitea.west.svc.cluster.local:3000
      healthPath: /api/v1/version
      discover: addresses
      private: true
    - region: east
      url: http://gitea.east.svc.cluster.local:3000
      healthPath: /api/v1/version
      discover: addresses
      private: true
---
apiVersion: holdfast/v1
kind: Plan
metadata: { name: warm-standby }
spec:
  about: gives the surviving cluster the pods for all traffic
  afterFailover: true
  steps:
    # A command never runs in the region that was lost.
    - name: scale-up
      do: { command: { run: scale-up, repeatable: true } }
