# Starts a Kubernetes cluster of one node, with cluster DNS and persistent volumes. Runs under isolate.sh; logs go to /var/log.
set -eu
[ "$(hostname)" = node ] && [ ! -w /proc/sys/kernel/panic ] || { echo "node.sh runs only under isolate.sh" >&2; exit 1; }
here=$(dirname "$0")
node=10.89.0.1
mkdir -p /etc/cni /run/node
cd /run/node
start() { "$@" > "/var/log/$1.log" 2>&1 < /dev/null & }

ip link add node0 type bridge
ip address add $node/24 dev node0
ip link set node0 up
ip route add default dev node0
# Routed instead of bridged, so that every packet between pods passes the node's firewall.
cat > /etc/cni/pods.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "ptp",
  "ipam": { "type": "host-local", "subnet": "10.88.0.0/24", "dataDir": "/run/node", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > tokens.csv
openssl genrsa -out accounts.key 2048
cat > "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters: [{ name: node, cluster: { server: "https://$node:6443", certificate-authority: /run/node/apiserver.crt } }]
users: [{ name: admin, user: { token: "$token" } }]
contexts: [{ name: node, context: { cluster: node, user: admin } }]
current-context: node
END
chmod 600 "$KUBECONFIG"
cat > kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: { KubeletInUserNamespace: true }
cgroupsPerQOS: false
enforceNodeAllocatable: []
oomScoreAdj: 0
# Changed ConfigMaps and Secrets reach pods sooner than after the default minute.
syncFrequency: 10s
failSwapOn: false
evictionHard: { nodefs.available: 100Mi }
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
authentication: { anonymous: { enabled: true }, webhook: { enabled: false } }
authorization: { mode: AlwaysAllow }
clusterDNS: [$node]
clusterDomain: cluster.local
END
cat > proxy.yaml <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
featureGates: { KubeletInUserNamespace: true }
clientConnection: { kubeconfig: $KUBECONFIG }
mode: nftables
oomScoreAdj: 0
conntrack: { maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
END
cat > Corefile <<END
. {
  bind $node
  kubernetes cluster.local in-addr.arpa {
    kubeconfig $KUBECONFIG node
  }
}
END

start etcd --data-dir etcd
start containerd -c "$here/containerd.toml"
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir . --advertise-address $node \
  --token-auth-file tokens.csv --authorization-mode RBAC --service-cluster-ip-range 10.96.0.0/24 \
  --service-account-issuer node --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
  --kubelet-preferred-address-types InternalIP
timeout 180 sh -c 'until kubectl get --raw /readyz > /dev/null 2>&1; do sleep 1; done'
start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
  --service-account-private-key-file accounts.key --root-ca-file apiserver.crt
start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
start kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip $node --node-labels topology.kubernetes.io/zone=a
start kube-proxy --config proxy.yaml
start coredns

for number in $(seq 14); do
  mkdir -p /var/volumes/$number
  cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: volume-$number }
spec:
  capacity: { storage: 100Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /var/volumes/$number }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: Exists }] }] } }
END
done | kubectl create --validate=false -f -
kubectl wait --for=create node/node --timeout=120s
kubectl wait --for=condition=Ready node/node --timeout=120s
