# Synchronous across the zones of a region, and asynchronous to a second region.
apiVersion: holdfast/v1
kind: Topology
metadata: { name: shop }
spec:
  store: { etcd: { endpoints: ["https://10.1.1.5:2379", "https://10.2.1.5:2379", "https://10.3.1.5:2379"] } }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: west }
spec:
  jurisdiction: eu
  hosts:
    - { name: west-a, zone: a, agent: "10.1.1.5:7400" }
    - { name: west-b, zone: b, agent: "10.1.2.5:7400" }
    - { name: west-c, zone: c, agent: "10.1.3.5:7400" }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: east }
spec:
  jurisdiction: eu
  hosts:
    - { name: east-a, zone: a, agent: "10.2.1.5:7400" }
    - { name: east-b, zone: b, agent: "10.2.2.5:7400" }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: north }
spec: { jurisdiction: eu, role: witness, agent: "10.3.1.5:7400" }
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  replication: { synchronous: { survive: zone, rpo: 5s, strict: false } }
  sessionContinuity: false
  members:
    - { name: pg-west-a, region: west, host: west-a, address: "10.1.1.5:7434", gate: "10.1.1.5:7433", dataDir: /var/lib/holdfast/pg }
    - { name: pg-west-b, region: west, host: west-b, address: "10.1.2.5:7434", gate: "10.1.2.5:7433", dataDir: /var/lib/holdfast/pg }
    - { name: pg-west-c, region: west, host: west-c, address: "10.1.3.5:7434", gate: "10.1.3.5:7433", dataDir: /var/lib/holdfast/pg }
    - { name: pg-east-a, region: east, host: east-a, address: "10.2.1.5:7434", gate: "10.2.1.5:7433", dataDir: /var/lib/holdfast/pg }
    - { name: pg-east-b, region: east, host: east-b, address: "10.2.2.5:7434", gate: "10.2.2.5:7433", dataDir: /var/lib/holdfast/pg }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west-a }
spec: { region: west, host: west-a, tcp: { shop-db: "0.0.0.0:7432" }, admin: "10.1.1.5:7401", stateDir: /var/lib/holdfast/edge }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west-b }
spec: { region: west, host: west-b, tcp: { shop-db: "0.0.0.0:7432" }, admin: "10.1.2.5:7401", stateDir: /var/lib/holdfast/edge }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west-c }
spec: { region: west, host: west-c, tcp: { shop-db: "0.0.0.0:7432" }, admin: "10.1.3.5:7401", stateDir: /var/lib/holdfast/edge }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-east-a }
spec: { region: east, host: east-a, tcp: { shop-db: "0.0.0.0:7432" }, admin: "10.2.1.5:7401", stateDir: /var/lib/holdfast/edge }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-east-b }
spec: { region: east, host: east-b, tcp: { shop-db: "0.0.0.0:7432" }, admin: "10.2.2.5:7401", stateDir: /var/lib/holdfast/edge }
