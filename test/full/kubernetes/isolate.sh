# isolate.sh DIRECTORY COMMAND...: the first process of new namespaces. Hides or protects everything of the host that a kubelet,
# containerd or buildah would change, and runs the command. All processes and mounts end with it.
set -eu
[ $$ = 1 ] || { echo "isolate.sh must be the first process of its own namespaces" >&2; exit 1; }
directory=$1
shift

for path in /proc/sys/vm /proc/sys/kernel; do
  mount --bind $path $path
  mount -o remount,bind,ro $path
done
findmnt --list --noheadings --output TARGET --submounts /sys/fs/cgroup | while read -r path; do
  mount -o remount,bind,ro "$path"
done
for path in /proc/sys/vm/overcommit_memory /proc/sys/kernel/panic /sys/fs/cgroup /sys/fs/cgroup/*/; do
  [ ! -w "$path" ] || { echo "$path is still writable" >&2; exit 1; }
done

mkdir -p "$directory"/etc "$directory"/var/tmp "$directory"/var/log "$directory"/libexec
ln -sfn /run "$directory/var/run"
for name in passwd group nsswitch.conf protocols services ld.so.cache os-release alternatives containers; do
  cp -a "/etc/$name" "$directory/etc/"
done
echo "127.0.0.1 localhost node" > "$directory/etc/hosts"
echo "nameserver 127.0.0.1" > "$directory/etc/resolv.conf"
tr -d - < /proc/sys/kernel/random/uuid > "$directory/etc/machine-id"
for name in holdfast-parts holdfast-kubernetes; do
  mkdir -p "$directory/opt/$name"
  mount --bind -o ro "/opt/$name" "$directory/opt/$name"
done
for name in etc var opt; do mount --rbind "$directory/$name" "/$name"; done
mount --bind "$directory/libexec" /usr/libexec
mount -t tmpfs tmpfs /run
mount --make-rshared /
hostname node
ip link set lo up

export HOME=/var/tmp TMPDIR=/var/tmp KUBECONFIG=/etc/kubeconfig
export PATH="$PATH:/opt/holdfast-parts/bin:/opt/holdfast-kubernetes/bin"
exec catatonit -- "$@"
