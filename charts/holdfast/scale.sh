# scale.sh NAMESPACE DEPLOYMENT REPLICAS: scales a Deployment of this cluster, as the pod's service account.
account=/var/run/secrets/kubernetes.io/serviceaccount
echo "Authorization: Bearer $(cat $account/token)" |
  curl --silent --show-error --fail-with-body --max-time 10 --retry 3 --cacert $account/ca.crt --header @- \
    --request PATCH --header "Content-Type: application/merge-patch+json" --data "{\"spec\":{\"replicas\":$3}}" \
    "https://kubernetes.default.svc/apis/apps/v1/namespaces/$1/deployments/$2/scale"
