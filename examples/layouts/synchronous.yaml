# Regions, data and services of shop.
# "holdfast config validate" checks a change, "holdfast config check" computes what it means for a failover.
# "holdfast config apply" rolls it out to all hosts, and leaves their files as they are: "holdfast config apply --print" prints the running topology.
# Every field: docs/reference/topology.md in the package.
apiVersion: holdfast/v1
kind: Topology
metadata: { name: shop }
spec:
  # auto: another region takes over by itself. approve: after an operator has run "holdfast approve".
  mode: approve
  # true: a host that shuts down cleanly first switches its primary over, without an approval.
  handOverAtShutdown: true
  # An archive gets a base backup each day. For one each week, and sooner when there is much WAL to replay:
  # backupSchedule: adaptive
  # The primary's lease lasts 1.9 to 5 s, depending on the delays that the agents measure. For a fixed duration:
  # leaseProfile: fast (1.5 s), balanced (5 s), cautious (15 s)
  store:
    etcd:
      endpoints: ["https://10.1.0.5:2379", "https://10.2.0.5:2379", "https://10.3.0.5:2379"]

# The order of the regions is the failover plan. A majority of them must be alive for a failover.
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: west }
spec:
  jurisdiction: home # where its data legally is; a data store or a service may be limited to some
  agent: "10.1.0.5:7400"
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: east }
spec:
  jurisdiction: home # where its data legally is; a data store or a service may be limited to some
  agent: "10.2.0.5:7400"
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: north }
spec:
  jurisdiction: home # where its data legally is; a data store or a service may be limited to some
  role: witness # no database here: it watches and votes
  agent: "10.3.0.5:7400"

# PostgreSQL: the first member becomes the first primary, the others copy it.
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  replication:
    synchronous: { acknowledgements: 1 } # while a standby streams, a commit is on two hosts before it is acknowledged
  walCopy: # the newest WAL: while one member is away, a commit is still on two hosts
    region: north
    folder: "/var/lib/holdfast/wal"
  # Without a primary, serve reads from the local member. They can be stale: docs/guide/read-replicas.md#read-only-service-without-a-primary
  # readOnlyFallback: { maxAge: 1h }
  # true: busy SQL sessions survive a failover too, by replay of their statements. Its risks: docs/guide/sql-connections.md#session-continuity
  sessionContinuity: false
  databases: [{ name: "shop" }]
  # Other settings, such as shared_buffers, default to what suits each host's memory.
  # settings: { max_connections: 200 }
  members:
    - name: pg-west
      region: west
      address: "10.1.0.5:7434" # PostgreSQL itself, for Holdfast only
      gate: "10.1.0.5:7433"
      dataDir: "/var/lib/holdfast/pg-west"
    - name: pg-east
      region: east
      address: "10.2.0.5:7434" # PostgreSQL itself, for Holdfast only
      gate: "10.2.0.5:7433"
      dataDir: "/var/lib/holdfast/pg-east"

# Where clients connect: to the edge of their own region, which routes them to the primary, wherever it is.
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west }
spec:
  region: west
  tcp: { shop-db: "10.1.0.5:7432" } # SQL
  tcpTls: { required: false } # offers TLS to SQL clients, with a certificate from secrets/trust/authority.pem
  http: "10.1.0.5:7480" # your services
  admin: "10.1.0.5:7401" # its agent, other edges and Prometheus
  stateDir: "/var/lib/holdfast/edge-west"
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-east }
spec:
  region: east
  tcp: { shop-db: "10.2.0.5:7432" } # SQL
  tcpTls: { required: false } # offers TLS to SQL clients, with a certificate from secrets/trust/authority.pem
  http: "10.2.0.5:7480" # your services
  admin: "10.2.0.5:7401" # its agent, other edges and Prometheus
  stateDir: "/var/lib/holdfast/edge-east"

# Your HTTP service, for when edges should carry its requests too and hold them during a failover:
# ---
# apiVersion: holdfast/v1
# kind: Service
# metadata: { name: shop }
# spec:
#   objectives: { availability: 99.9%, rto: 15s, rpo: 0s }
#   dataStores: [shop-db]
#   endpoints: # each must answer 200 on /healthz while it can serve
#     - { region: west, url: "http://10.1.0.5:8080" }
#     - { region: east, url: "http://10.2.0.5:8080" }
