# volumes.sh DATA ETCD [DIRECTORY...]: prepares a pod's two volumes, and creates the directories that its containers mount.
set -eu
umask 077
data=$1 etcd=$2
shift 2
# A pod that was deleted by force may still run.
exec 3>> "$data/container.lock"
flock 3
mkdir -p "$data/etcd" "$@"
[ -d "$etcd" ] || exit 0
mkdir -p "$etcd/etcd"

# Up to 0.4.0, etcd was on the data volume. That copy counts until it is renamed, so an interrupted move starts again.
if [ -d "$data/etcd/member" ]; then
  echo "moving etcd's data to its own volume"
  rm -rf "$etcd/etcd/member" "$data/etcd/moved"
  cp -R "$data/etcd/member" "$etcd/etcd/"
  sync -f "$etcd"
  mv "$data/etcd/member" "$data/etcd/moved"
fi
sync "$data/etcd"
rm -rf "$data/etcd/moved"
