# "holdfast config kubernetes" generates region, hosts, topology and secrets. See docs/guide/kubernetes.md.

# Built from Holdfast's Containerfile, such as registry.example.com/holdfast:0.10.0.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []

region: ""
# Host name -> its address and ports. You may add serviceAnnotations and nodeSelector to a host.
hosts: {}
# The text of holdfast.yaml.
topology: ""
# File of the secrets directory, with "__" for "/" -> its text.
secrets: {}
# Host name -> the same, for a host with "ownSecret".
hostSecrets: {}
# A Secret of yours with the same keys, instead of "secrets". A host with "ownSecret" reads the Secret NAME-HOST.
existingSecret: ""
# A Secret with the key "token": an admin's token, needed once the shared token is limited to processes.
tokenSecret: ""
# Whether a changed topology is applied: by a Helm hook, or else by the pods.
applyTopology: true

# Source addresses of the other hosts, before and after NAT. Only these may reach the load balancers, and replicate.
peerNetworks: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, "fc00::/7"]

# The Service at each host's address. ClusterIP suits clusters that route or mirror each other's Services.
service:
  type: LoadBalancer
  annotations: {}
  # False if annotations assign the address: spec.loadBalancerIP is then left out.
  setLoadBalancerIP: true
  # Also carry the agents' link probes and the edge's DNS. The load balancer must support TCP and UDP together.
  udp: false

# Kubernetes allows no change of these after the installation. Uninstalling keeps the volumes.
storage:
  size: 20Gi
  className: ""

# For PostgreSQL and the agent. PostgreSQL is sized by the memory limit. A CPU limit is refused, because throttling delays lease renewals.
resources:
  requests: { cpu: 250m, memory: 2Gi }
  limits: { memory: 2Gi }

etcd:
  # An empty className means that of "storage".
  storage: { size: 5Gi, className: "" }
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }
edge:
  resources:
    requests: { cpu: 100m, memory: 256Mi }
    limits: { memory: 1Gi }

# Whether a job replaces outdated pods, each only when the other hosts can do without it. False: Kubernetes stops them at once.
guardUpgrades: true
# How long that job waits for a pod's turn, and then for the new pod.
# Also how long a stopping pod may wait until the other hosts can do without it; multiplied by the number of hosts in this region.
handoverSeconds: 180
disruptionBudget: true

# Commands that plans, hooks and singletons may run, as in commands.yaml.
commands: {}
# Command name -> { deployment, replicas, namespace }: a command that scales a Deployment, and the permission for it.
scaleCommands: {}

# For the Prometheus Operator.
prometheus:
  podMonitor: false
  rules: false
  labels: {}

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
serviceAccountAnnotations: {}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# For all containers, except that etcd and the edge get no AWS_* variable.
extraEnv: []
extraVolumes: []
# The edge's container gets these too, except below /run/holdfast and /var/lib/holdfast.
extraVolumeMounts: []
