# A shop of three services and two data stores. Each region has its own loopback address: see README.md.
apiVersion: holdfast/v1
kind: Topology
metadata: { name: shop }
spec:
  mode: auto
  store: { embedded: { path: ./control/store.db } }
  # Where the services' connections come from. On one machine, they all come from 127.0.0.1.
  internalNetworks: [127.0.1.1, 127.0.1.2, 127.0.1.3, 127.0.0.1]
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: storefront }
spec:
  objectives: { availability: 99.9%, rto: 30s, rpo: 0s }
  dataStores: [orders-db]
  calls:
    - { service: login }
    - { service: recommendations, optional: true }
  routes:
    - { path: / }
  endpoints:
    - { region: eu-west, url: "http://127.0.1.1:18001" }
    - { region: eu-central, url: "http://127.0.1.2:18001" }
    - { region: eu-north, url: "http://127.0.1.3:18001" }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: login }
spec:
  objectives: { availability: 99.9%, rto: 30s, rpo: 0s }
  dataStores: [login-db]
  internal: true
  routes:
    - { path: /sessions }
    - { path: /login, public: true }
    - { path: /logout, public: true }
  classes:
    - { name: callback, match: { paths: [/login] }, writes: true } # a GET that creates a session
  endpoints:
    - { region: eu-west, url: "http://127.0.1.1:18002" }
    - { region: eu-central, url: "http://127.0.1.2:18002" }
    - { region: eu-north, url: "http://127.0.1.3:18002" }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: recommendations }
spec:
  tier: 9 # with an RTO of a day, its outage does not page
  objectives: { availability: 90%, rto: 24h, rpo: 24h }
  internal: true
  routes:
    - { path: /recommendations }
  endpoints:
    - { region: eu-west, url: "http://127.0.1.1:18003" }
    - { region: eu-central, url: "http://127.0.1.2:18003" }
    - { region: eu-north, url: "http://127.0.1.3:18003" }
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: orders-db }
spec:
  sessionContinuity: false
  settings: { shared_buffers: 32MB }
  databases: [{ name: orders }]
  members:
    - { name: orders-west, region: eu-west, address: "127.0.1.1:18434", gate: "127.0.1.1:18433", dataDir: ./eu-west/orders }
    - { name: orders-central, region: eu-central, address: "127.0.1.2:18434", gate: "127.0.1.2:18433", dataDir: ./eu-central/orders }
    - { name: orders-north, region: eu-north, address: "127.0.1.3:18434", gate: "127.0.1.3:18433", dataDir: ./eu-north/orders }
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: login-db }
spec:
  sessionContinuity: false
  settings: { shared_buffers: 32MB }
  databases: [{ name: login }]
  members:
    - { name: login-west, region: eu-west, address: "127.0.1.1:18444", gate: "127.0.1.1:18443", dataDir: ./eu-west/login }
    - { name: login-central, region: eu-central, address: "127.0.1.2:18444", gate: "127.0.1.2:18443", dataDir: ./eu-central/login }
    - { name: login-north, region: eu-north, address: "127.0.1.3:18444", gate: "127.0.1.3:18443", dataDir: ./eu-north/login }
---
apiVersion: holdfast/v1
kind: Notification
metadata: { name: pager }
spec: { urgency: page, to: { webhook: { url: "http://127.0.0.1:18099/page" } } }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: eu-west }
spec: { jurisdiction: eu, agent: "127.0.1.1:18400" }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west }
spec:
  region: eu-west
  http: 127.0.1.1:18080
  admin: 127.0.1.1:18401
  tcp: { orders-db: "127.0.1.1:18432", login-db: "127.0.1.1:18442" }
  stateDir: ./eu-west/edge
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: eu-central }
spec: { jurisdiction: eu, agent: "127.0.1.2:18400" }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-central }
spec:
  region: eu-central
  http: 127.0.1.2:18080
  admin: 127.0.1.2:18401
  tcp: { orders-db: "127.0.1.2:18432", login-db: "127.0.1.2:18442" }
  stateDir: ./eu-central/edge
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: eu-north }
spec: { jurisdiction: eu, agent: "127.0.1.3:18400" }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-north }
spec:
  region: eu-north
  http: 127.0.1.3:18080
  admin: 127.0.1.3:18401
  tcp: { orders-db: "127.0.1.3:18432", login-db: "127.0.1.3:18442" }
  stateDir: ./eu-north/edge
