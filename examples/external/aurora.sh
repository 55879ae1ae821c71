#!/bin/sh
# PREVIEW: tested with the AWS CLI against moto and PostgreSQL, and never run against AWS.
# The commands of an external data store for Aurora Global Database with PostgreSQL: docs/guide/external-databases.md#fail-over-rds-or-aurora-preview.
# Usage: aurora.sh DIRECTORY, which holds settings. aws.sh must be beside this file.
set -eu
. "$(dirname "$0")/aws.sh"

describe() { rds describe-db-clusters --db-cluster-identifier "$name" --query "DBClusters[0].$1"; }
find_group() {
  kind=db-cluster
  group=$(describe DBClusterParameterGroup)
}
group_users() { rds describe-db-clusters --query "DBClusters[?DBClusterParameterGroup=='$group'].DBClusterIdentifier"; }
global() { rds describe-global-clusters --query "GlobalClusters[?GlobalClusterMembers[?DBClusterArn=='$arn']].$1"; }

# Aurora replicates its storage, so PostgreSQL's own functions do not show the position. A lag of -1 marks the primary cluster.
status() {
  output=$(status_from "SELECT CASE WHEN pg_is_in_recovery() AND durability_lag_in_msec = -1 THEN 'reader' ELSE json_build_object(
    'role', $role_sql, 'position', highest_lsn_written, 'received', highest_lsn_written,
    'lagSeconds', CASE WHEN 0 <= rpo_lag_in_msec THEN rpo_lag_in_msec / 1000.0 END)::text END
    FROM aurora_global_db_status() WHERE aws_region = '$region'") || { echo "$output"; return 1; }
  [ "$output" != reader ] || { echo "the endpoint of the primary cluster points to a reader"; return 1; }
  echo "${output:-aurora_global_db_status() has no row for $region}"
}

promote_cluster() {
  arn=$(describe DBClusterArn)
  # An earlier try may be in progress.
  while state=$(global FailoverState.Status); [ -n "$(echo $state)" ]; do sleep 5; done
  case $(role) in primary | fenced) return 0 ;; esac
  id=$(global GlobalClusterIdentifier)
  [ -n "$(echo $id)" ] || fail "$name is in no global database"
  set -- --global-cluster-identifier $id --target-db-cluster-identifier "$arn"
  # A switchover loses nothing, but needs the old primary. AWS takes it in that region, and a failover in the new one.
  # A planned change never becomes a failover, which replaces the old primary's storage, because one connection has failed.
  if [ "${HOLDFAST_CHANGE-}" = switchover ] ||
    [ "$(sql_at "$HOLDFAST_PRIMARY_HOST" "$HOLDFAST_PRIMARY_PORT" "SELECT $role_sql" 2> /dev/null)" = fenced ]; then
    (region=$(region_of "$HOLDFAST_PRIMARY_HOST") && rds switchover-global-cluster "$@" > /dev/null)
  else
    rds failover-global-cluster "$@" --allow-data-loss > /dev/null
  fi
  until role | grep -qxE 'primary|fenced'; do sleep 2; done
}

case $HOLDFAST_ACTION in
status) status ;;
fence) fence_postgresql ;;
promote)
  case $(role) in primary | fenced) ;; *) promote_cluster ;; esac
  unfence_with default_transaction_read_only
  ;;
rejoin)
  # Aurora makes the old primary a secondary cluster by itself.
  [ "$(role)" = replica ] || fail "Aurora has not made $name a secondary cluster yet"
  unfence_with default_transaction_read_only
  ;;
esac
