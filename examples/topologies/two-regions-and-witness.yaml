# Two regions with data and a third that only votes: the smallest topology that fails over by itself.
apiVersion: holdfast/v1
kind: Topology
metadata:
  name: shop
spec:
  mode: auto
  leaseProfile: fitted
  store:
    etcd:
      endpoints: ["http://127.0.0.1:2379", "http://127.0.0.1:22379", "http://127.0.0.1:32379"]
---
apiVersion: holdfast/v1
kind: Region
metadata:
  name: eu-west
spec:
  jurisdiction: eu
  failureDomains:
    power: grid-west
  capacity:
    requestsPerSecond: 1500
  agent: 127.0.0.1:7401
---
apiVersion: holdfast/v1
kind: Region
metadata:
  name: eu-central
spec:
  jurisdiction: eu
  failureDomains:
    power: grid-central
  capacity:
    requestsPerSecond: 1500
  agent: 127.0.0.1:7402
---
apiVersion: holdfast/v1
kind: Region
metadata:
  name: eu-witness
spec:
  jurisdiction: eu
  role: witness
  failureDomains:
    power: grid-north
  agent: 127.0.0.1:7403
---
apiVersion: holdfast/v1
kind: DataStore
metadata:
  name: orders-db
spec:
  replication:
    synchronous:
      acknowledgements: 1
      strict: false # with one copy left, writes go on and the loss of redundancy is announced
  sessionContinuity: false # true: edges replay interrupted SQL after a failover
  members:
    - name: pg-west
      region: eu-west
      address: 127.0.0.1:5411
      gate: 127.0.0.1:6411
      dataDir: ./data/pg-west
    - name: pg-central
      region: eu-central
      address: 127.0.0.1:5421
      gate: 127.0.0.1:6421
      dataDir: ./data/pg-central
---
apiVersion: holdfast/v1
kind: Service
metadata:
  name: orders
spec:
  tier: 0
  objectives: { availability: 99.95%, rto: 15s, rpo: 0s }
  dataStores: [orders-db]
  demand:
    requestsPerSecond: 1200
  endpoints:
    - { region: eu-west, url: "http://127.0.0.1:8001" }
    - { region: eu-central, url: "http://127.0.0.1:8002" }
---
apiVersion: holdfast/v1
kind: Edge
metadata:
  name: edge-west
spec:
  region: eu-west
  http: 127.0.0.1:8110
  admin: 127.0.0.1:8111
  tcp:
    orders-db: 127.0.0.1:8112
  stateDir: ./state/edge-west
---
apiVersion: holdfast/v1
kind: Edge
metadata:
  name: edge-central
spec:
  region: eu-central
  http: 127.0.0.1:8120
  admin: 127.0.0.1:8121
  tcp:
    orders-db: 127.0.0.1:8122
  stateDir: ./state/edge-central
