#!/bin/sh
# The status of the local Garage node, for following state with replicatesItself (docs/guide/whole-application.md).
#
#   garage.sh [SETTINGS_FILE [ADMIN_ADDRESS]]
set -eu

settings=${1:-/etc/garage.toml}
health=$(curl --silent --max-time 5 --write-out ' %{http_code}' "http://${2:-127.0.0.1:3903}/health") || health=silent
has() { grep -Eq "^ *$1 *= *$2" "$settings"; }

problem=""
case $health in
  *'fully operational'*) ;;
  # Users are served, so only a standby's host reports it, which warns instead of paging.
  *' 200') [ "${HOLDFAST_ROLE:-}" = primary ] || problem="a node of Garage is down, so the loss of another site would stop the bucket" ;;
  silent) problem="Garage does not respond on this host" ;;
  *) problem="Garage has no quorum, or no layout" ;;
esac
if ! has replication_factor '[3-9]' || ! has data_fsync true || ! has metadata_fsync true || has consistency_mode '"d'; then
  problem="$settings needs replication_factor = 3, data_fsync, metadata_fsync and the default consistency_mode"
fi
printf '{"role":"primary","problem":"%s"}\n' "$problem"
