# A web service with uploads, a queue, a worker and a scheduler, in two regions and a witness (docs/guide/whole-application.md).
apiVersion: holdfast/v1
kind: Topology
metadata: { name: shop }
spec:
  mode: approve
  handOverAtShutdown: true
  store:
    etcd:
      endpoints: ["https://10.1.0.5:2379", "https://10.2.0.5:2379", "https://10.3.0.5:2379"]
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: west }
spec:
  jurisdiction: home
  agent: "10.1.0.5:7400"
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: east }
spec:
  jurisdiction: home
  agent: "10.2.0.5:7400"
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: north }
spec:
  jurisdiction: home
  role: witness
  agent: "10.3.0.5:7400"
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  replication:
    synchronous: { acknowledgements: 1 }
  walCopy:
    region: north
    folder: "/var/lib/holdfast/wal"
  databases: [{ name: "shop" }]
  followingState:
    - { run: uploads, rejoinEvery: 5s }
    - { run: valkey }
  singletons:
    - { run: worker }
    - { run: scheduler }
  tcpRoutes:
    - name: valkey
      listen: { edge-west: "10.1.0.5:6380", edge-east: "10.2.0.5:6380" }
      targets: { west: "10.1.0.5:6379", east: "10.2.0.5:6379" }
  members:
    - name: pg-west
      region: west
      address: "10.1.0.5:7434"
      gate: "10.1.0.5:7433"
      dataDir: "/var/lib/holdfast/pg-west"
    - name: pg-east
      region: east
      address: "10.2.0.5:7434"
      gate: "10.2.0.5:7433"
      dataDir: "/var/lib/holdfast/pg-east"
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west }
spec:
  region: west
  tcp: { shop-db: "10.1.0.5:7432" }
  tcpTls: { required: false }
  http: "10.1.0.5:7480"
  admin: "10.1.0.5:7401"
  stateDir: "/var/lib/holdfast/edge-west"
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-east }
spec:
  region: east
  tcp: { shop-db: "10.2.0.5:7432" }
  tcpTls: { required: false }
  http: "10.2.0.5:7480"
  admin: "10.2.0.5:7401"
  stateDir: "/var/lib/holdfast/edge-east"
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: shop }
spec:
  objectives: { availability: 99.9%, rto: 15s, rpo: 0s }
  dataStores: [shop-db]
  balance: { regions: primary-only }
  endpoints:
    - { region: west, url: "http://10.1.0.5:8080" }
    - { region: east, url: "http://10.2.0.5:8080" }
