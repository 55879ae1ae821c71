# "holdfast config kubernetes" generates region, hosts, topology and secrets. See docs/guide/kubernetes.md.

# Built from Holdfast's Containerfile, such as registry.example.com/holdfast:0.5.0.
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
# A Secret of yours with the same keys, instead of "secrets".
existingSecret: ""
# A Secret with the key "token": an admin's token, needed once the shared token is limited to processes.
tokenSecret: ""
# Whether "helm upgrade" and "helm rollback" run "holdfast config apply" when the topology has changed.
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

# PostgreSQL is sized by the memory limit. A CPU limit is refused, because throttling delays lease renewals.
resources:
  requests: { cpu: 250m, memory: 2Gi }
  limits: { memory: 2Gi }

# How long a stopping pod may wait until the other hosts can do without it; multiplied by the number of hosts in this region.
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
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
