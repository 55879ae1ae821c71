#!/bin/sh
# Following state for Valkey or Redis (docs/guide/whole-application.md). The server beside PostgreSQL's primary is the primary.
#
#   valkey-role.sh PORT STATE_DIRECTORY [REGION=HOST:PORT ...]
#
# PORT is that of the local server. STATE_DIRECTORY is this script's own, and must be outside Valkey's directory and its volume.
# A region without an argument has its server at the same port, on the host of its PostgreSQL. In a region with several hosts, write
# a member's host, as in its address, instead of REGION. If Valkey has a password, it is read from /etc/valkey/password.
set -eu
: "${HOLDFAST_ACTION:?list this command under followingState}"

port=$1
state=$2
shift 2
primary=${HOLDFAST_PRIMARY_HOST:-}:$port
for name in "${HOLDFAST_PRIMARY_REGION:-}" "${HOLDFAST_PRIMARY_HOST:-}"; do
  for pair in "$@"; do
    if [ "${pair%%=*}" = "$name" ]; then primary=${pair#*=}; fi
  done
done

if [ -r /etc/valkey/password ]; then
  REDISCLI_AUTH=$(cat /etc/valkey/password)
  export REDISCLI_AUTH
fi
cli=$(command -v valkey-cli || command -v redis-cli)

fail() {
  echo "$*" >&2
  exit 1
}
# -e: an error reply fails the command.
valkey() { "$cli" -e -p "$port" "$@"; }
ask_primary() { timeout 2 "$cli" -e -h "${primary%:*}" -p "${primary##*:}" INFO replication; }
# field INFO NAME
field() { printf '%s\n' "$1" | sed -n "s/^$2:\([^[:space:]]*\).*/\1/p"; }

mkdir -p "$state"
info=$(valkey INFO) || fail "$info"
[ "$(field "$info" loading)" = 0 ] || fail "Valkey is still loading its data"
upstream=$(field "$info" master_host):$(field "$info" master_port)
offset=$(field "$info" master_repl_offset)
# Keys with a time to live may all expire while a server is down.
lasting_keys=$(printf '%s\n' "$info" | awk -F '[=,]' '/^db[0-9]+:/ { sum += $2 - $4 } END { print sum + 0 }')
has_failed_over() { ! grep -qsx "$HOLDFAST_FAILOVER_EPOCH" "$state/failover-epoch"; }
takes_writes() { [ "$upstream" = : ] && [ "$(valkey CONFIG GET min-replicas-to-write | tail -n 1)" = 0 ]; }

case $HOLDFAST_ACTION in
  status)
    role=fenced lag=null problem="" aside=""
    if takes_writes; then
      role=primary
    elif [ "$upstream" = "$primary" ]; then
      role=replica
      if [ "$(field "$info" master_link_status)" != up ]; then
        problem="its link to $primary is down: see Valkey's log, and check masterauth"
      elif ! wanted=$(ask_primary 2> /dev/null); then
        problem="$primary does not respond to INFO"
      else
        # The replica has every write from before this command once it reaches the offset that the primary has now.
        problem="it is more than 2 s behind $primary"
        for _ in $(seq 20); do
          offset=$(field "$(valkey INFO replication)" master_repl_offset)
          if [ "$(field "$wanted" master_repl_offset)" -le "$offset" ]; then lag=0 problem="" && break; fi
          sleep 0.1
        done
      fi
    fi
    [ "$(field "$info" aof_enabled)" = 1 ] || problem="appendonly is off, so a restart would lose its data"
    if [ $role != fenced ]; then echo "$lasting_keys" > "$state/keys"; fi
    if [ -n "$(ls "$state/set-aside" 2> /dev/null)" ]; then aside=$state/set-aside; fi
    printf '{"role":"%s","lagSeconds":%s,"position":%s,"problem":"%s","setAside":"%s"}\n' $role $lag "$offset" "$problem" "$aside"
    ;;

  promote)
    # valkey.conf starts each server as a replica of this address. As a primary, an empty server would empty its replicas.
    if [ "$upstream" = 127.0.0.1:1 ] && [ "$lasting_keys" = 0 ] && grep -qs '^[1-9]' "$state/keys" && ! has_failed_over; then
      fail "Valkey has restarted without its keys. Repair it, or switch over with --allow-state-loss, or delete $state/keys to keep it empty"
    fi
    valkey CONFIG SET min-replicas-to-write 0
    valkey REPLICAOF NO ONE
    echo "$HOLDFAST_FAILOVER_EPOCH" > "$state/failover-epoch"
    ;;

  fence)
    valkey CONFIG SET min-replicas-to-write 99
    # Clients connect again, and wait at the edge for the next primary, instead of getting an error reply here.
    valkey CLIENT KILL TYPE normal
    valkey CLIENT KILL TYPE pubsub
    ;;

  rejoin)
    theirs=$(ask_primary) || fail "$primary does not respond to INFO: $theirs"
    [ "$(field "$theirs" role)" = master ] || fail "$primary is not a primary yet"
    is_included() {
      [ "$(field "$info" master_replid)" = "$(field "$theirs" master_replid2)" ] && [ "$offset" -lt "$(field "$theirs" second_repl_offset)" ]
    }
    # After a failover, or without a fence, this server may be the only one with some keys, and the primary's data will replace them.
    if takes_writes; then rm -f "$state/failover-epoch"; fi
    if has_failed_over && [ "$upstream" != "$primary" ] && printf '%s\n' "$info" | grep -q '^db[0-9]*:' && ! is_included; then
      valkey CONFIG SET min-replicas-to-write 99
      valkey REPLICAOF NO ONE
      valkey --rdb "$state/dump.rdb"
      mkdir -p "$state/set-aside"
      mv "$state/dump.rdb" "$state/set-aside/$(date -u +%FT%H%M%SZ).rdb"
    fi
    valkey REPLICAOF "${primary%:*}" "${primary##*:}"
    echo "$HOLDFAST_FAILOVER_EPOCH" > "$state/failover-epoch"
    ;;
esac
