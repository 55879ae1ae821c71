# network.sh DIRECTORY COMMAND...: the first process of new namespaces. Creates a bridge with no route out, and runs the command in the
# directory. All hosts and mounts end with it.
set -eu
[ $$ = 1 ] || { echo "network.sh must be the first process of its own namespaces" >&2; exit 1; }
ip link set lo up
ip link add hub address 02:00:0a:00:00:01 type bridge
ip address add 10.0.0.1/8 dev hub
ip link set hub up
ip address add 2001:db8::1/32 dev hub nodad
cd "$1"
shift
TMPDIR=$PWD "$@"
