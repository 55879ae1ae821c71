#!/bin/sh
# Announces the anycast prefix while the edge on this host can serve (docs/guide/dns-failover.md#anycast-and-load-balancer-health-checks).
#
#     announce.sh http://127.0.0.1:8080/.holdfast/servez [BIRD's control socket]
url=${1:?usage: announce.sh URL [SOCKET]}
socket=${2:-/run/bird/bird.ctl}
# Equal results in a row, one a second, after which the prefix is withdrawn or announced.
fall=${FALL:-2}
rise=${RISE:-5}

tell() {
  birdc -s "$socket" "$1" serving >/dev/null || echo "cannot $1 the protocol serving at $socket" >&2
}
trap 'tell disable' EXIT
trap 'exit 0' INT TERM

passed=0
failed=0
while :; do
  if curl --silent --fail --noproxy '*' --max-time 2 --output /dev/null "$url"; then
    passed=$((passed + 1)) failed=0
  else
    failed=$((failed + 1)) passed=0
  fi
  [ "$passed" -eq "$rise" ] && echo "the edge can serve: announcing"
  [ "$failed" -eq "$fall" ] && echo "the edge cannot serve: withdrawing"
  # Repeated each time, because BIRD may have restarted.
  [ "$passed" -ge "$rise" ] && tell enable
  [ "$failed" -ge "$fall" ] && tell disable
  sleep 1
done
