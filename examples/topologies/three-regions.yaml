# Three regions on one continent, a copy of the data in each: any one of them may vanish.
# All on this machine: "holdfast config check" says what it takes to spread it out.
apiVersion: holdfast/v1
kind: Topology
metadata:
  name: shop
spec:
  mode: auto
  leaseProfile: fitted
  store:
    embedded:
      path: ./state/store.db
  failback:
    mode: manual
    stableFor: 10m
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
    requestsPerSecond: 2000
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
    requestsPerSecond: 2000
  agent: 127.0.0.1:7402
---
apiVersion: holdfast/v1
kind: Region
metadata:
  name: eu-north
spec:
  jurisdiction: eu
  failureDomains:
    power: grid-north
  capacity:
    requestsPerSecond: 2000
  agent: 127.0.0.1:7403
---
apiVersion: holdfast/v1
kind: DataStore
metadata:
  name: orders-db
spec:
  engine: postgresql
  replication:
    synchronous:
      acknowledgements: 1 # of the two standbys: either may be gone and writes go on
  members: # the first is made the first primary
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
    - name: pg-north
      region: eu-north
      address: 127.0.0.1:5431
      gate: 127.0.0.1:6431
      dataDir: ./data/pg-north
---
apiVersion: holdfast/v1
kind: Service
metadata:
  name: orders
spec:
  tier: 0
  objectives:
    availability: 99.99%
    rto: 15s
    rpo: 0s
  dataStores: [orders-db]
  demand:
    requestsPerSecond: 3000
  endpoints:
    - { region: eu-west, url: "http://127.0.0.1:8001", healthPath: /healthz }
    - { region: eu-central, url: "http://127.0.0.1:8002", healthPath: /healthz }
    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }
  journeys:
    - name: place-order
      every: 5s
      timeout: 2s
      steps:
        - method: PUT
          path: /orders/journey
          headers: { Content-Type: application/json }
          body: '{"item":"canary","count":1}'
          expectStatus: 200
        - path: /orders/journey
  rules:
    holdMax: 10s
    tryTimeout: 2s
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
---
apiVersion: holdfast/v1
kind: Edge
metadata:
  name: edge-north
spec:
  region: eu-north
  http: 127.0.0.1:8130
  admin: 127.0.0.1:8131
  tcp:
    orders-db: 127.0.0.1:8132
  stateDir: ./state/edge-north
