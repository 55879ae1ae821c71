# sidecar.sh NAME: runs etcd or the edge in its own container, as the host's container says (src/cli/container/sidecars.ts).
commands=/run/sidecar/commands
request=/run/sidecar/requests/$1
child=
exec 2>&1

# All containers get SIGTERM at once, but the handover needs this process until the host's container has exited.
stop() {
  [ -n "$child" ] || exit 0
  flock $commands/container.lock true
  kill "$child"
  wait "$child"
  exit 0
}
trap stop TERM INT

while :; do
  touch "$request"
  # After 10 s without a response, the previous command is used.
  polls=0
  while [ ! -e "$commands/$1" ] || { [ -e "$request" ] && [ $((polls += 1)) -le 50 ]; }; do sleep 0.2; done
  sh "$commands/$1" &
  child=$!
  # The host's container withdraws the command while it replaces the data of etcd.
  (while kill -0 $child 2> /dev/null; do [ -e "$commands/$1" ] || kill -KILL $child; sleep 1; done) &
  wait $child
  echo "$1 exited with code $?; it is started again"
  child=
  sleep 0.2
done
