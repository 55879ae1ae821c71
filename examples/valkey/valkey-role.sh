#!/bin/sh
# A role-change hook: makes the local Valkey the primary beside PostgreSQL's primary, and a replica elsewhere.
#
#   valkey-role.sh PORT [REGION=HOST:PORT ...]
#
# PORT is that of the local Valkey. A region without an argument has its Valkey at the same port, on the host of its PostgreSQL.
# In a region with several hosts, write a member's host, as in its address, instead of REGION. A host overrides its region.
# If Valkey has a password, it is read from /etc/valkey/password.
set -eu

port=$1
shift
primary=$HOLDFAST_PRIMARY_HOST:$port
for name in "$HOLDFAST_PRIMARY_REGION" "$HOLDFAST_PRIMARY_HOST"; do
  for pair in "$@"; do
    if [ "${pair%%=*}" = "$name" ]; then primary=${pair#*=}; fi
  done
done

if [ -r /etc/valkey/password ]; then
  REDISCLI_AUTH=$(cat /etc/valkey/password)
  export REDISCLI_AUTH
fi
cli=$(command -v valkey-cli || command -v redis-cli)

# -e: an error reply fails the hook, and the agent runs it again.
valkey() { "$cli" -e -p "$port" "$@"; }

case $HOLDFAST_ROLE in
  primary)
    valkey CONFIG SET min-replicas-to-write 0
    valkey REPLICAOF NO ONE
    ;;
  standby)
    valkey REPLICAOF "${primary%:*}" "${primary##*:}"
    ;;
  demoted)
    # Refuses writes, and keeps sending the replicas what they still lack.
    valkey CONFIG SET min-replicas-to-write 99
    ;;
esac
# The role must survive a restart of Valkey.
valkey CONFIG REWRITE
