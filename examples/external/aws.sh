# Shared by rds.sh, rds-postgresql.sh and aurora.sh, which define `status` and must be beside this file.
# Their argument is a directory. Its optional shell file `settings` exports variables for aws and psql.
directory=$1
[ ! -e "$directory/settings" ] || . "$directory/settings"
export AWS_PAGER='' PGCONNECT_TIMEOUT=3

fail() { printf '%s\n' "$1" >&2; exit 1; }

# An endpoint is NAME.ID.REGION.rds.amazonaws.com, or .eu in the European Sovereign Cloud, and in China NAME.ID.rds.REGION.amazonaws.com.cn.
# The ID of a proxy, a reader endpoint or a custom endpoint has a prefix.
region_of() {
  echo "$1" | sed -nE '/^[^.]+\.(proxy|cluster-ro|cluster-custom)-/d
    s/^[^.]+\.[^.]+\.(rds\.)?([a-z]+(-[a-z]+)+-[0-9]+)\.(rds\.)?amazonaws\.(com|com\.cn|eu)$/\2/p' | grep . ||
    fail "$1 is no endpoint of RDS: use the instance or cluster endpoint that AWS shows, not an alias, a proxy or a reader endpoint"
}
name=${HOLDFAST_MEMBER_HOST%%.*}
# A mistake here says nothing about the database, so `status` must not fail.
region=$(region_of "$HOLDFAST_MEMBER_HOST" 2>&1) || {
  [ "$HOLDFAST_ACTION" != status ] || { echo "$region"; exit 0; }
  fail "$region"
}

rds() { aws rds --region "$region" --output text --cli-connect-timeout 5 "$@"; }
describe() { field=$1; shift; rds describe-db-instances --db-instance-identifier "$name" --query "DBInstances[0].$field" "$@"; }

# Prints primary, replica, fenced, down, or nothing if the server refuses the query.
role() {
  output=$(status 2>&1) || { echo down; return; }
  echo "$output" | sed -n 's/.*"role" *: *"\([a-z]*\)".*/\1/p'
}

# Sets `group` and `kind`, which is `db` or `db-cluster`, for set_parameter. aurora.sh has its own.
find_group() {
  kind=db
  group=$(describe 'DBParameterGroups[0].DBParameterGroupName')
}
group_users() { rds describe-db-instances --query "DBInstances[?DBParameterGroups[?DBParameterGroupName=='$group']].DBInstanceIdentifier"; }

set_parameter() {
  users=$(group_users)
  [ "$(echo $users)" = "$name" ] || fail "give $name a parameter group of its own: $group also applies to others ($(echo $users))"
  rds "modify-$kind-parameter-group" "--$kind-parameter-group-name" "$group" \
    --parameters "ParameterName=$1,ParameterValue=$2,ApplyMethod=immediate" > /dev/null
}

# The API only accepts the change. A database that does not confirm it is not known to be fenced.
# If this fails and the member stays the primary, Holdfast runs `promote`, which resets the parameter.
fence_with() {
  find_group
  set_parameter "$1" 1
  misses=0
  for _ in $(seq 150); do
    case $(role) in
    fenced | replica) return 0 ;;
    primary) misses=0 ;;
    *) misses=$((misses + 1)) ;;
    esac
    [ $misses -lt 5 ] || fail "$name does not confirm that it is read-only: $(status 2>&1 || true)"
    sleep 2
  done
  fail "$name has not applied $1 = 1 from $group within 5 minutes"
}

# Goes by the parameter group, because a change may be accepted and not yet applied.
unfence_with() {
  find_group
  value=$(rds "describe-$kind-parameters" "--$kind-parameter-group-name" "$group" --source user \
    --query "Parameters[?ParameterName=='$1'].ParameterValue")
  [ "$(echo $value)" != 1 ] || set_parameter "$1" 0
}

# Holdfast ends this wait after commandTimeout.
await_state_other_than() {
  while state=$(describe DBInstanceStatus); echo " $* " | grep -qF " $state "; do sleep 5; done
}

# PromoteReadReplica would keep backups for one day. If the old primary's region does not respond, 35 is the only value that cannot be too short.
retention_days() {
  own=$(describe BackupRetentionPeriod) || own=0
  old=$(export AWS_MAX_ATTEMPTS=1; name=${HOLDFAST_PRIMARY_HOST%%.*}
    region=$(region_of "$HOLDFAST_PRIMARY_HOST") && describe BackupRetentionPeriod --cli-read-timeout 5) || old=35
  echo $((own < old ? old : own))
}

# A promotion reboots the instance. AWS refuses it during a backup, or while an earlier try is in progress.
promote_replica() {
  case $(role) in primary | fenced) return 0 ;; esac
  await_state_other_than backing-up modifying rebooting
  case $(role) in primary | fenced) return 0 ;; esac
  rds promote-read-replica --db-instance-identifier "$name" --backup-retention-period "$(retention_days)" > /dev/null
  until role | grep -qxE 'primary|fenced'; do sleep 2; done
  await_state_other_than modifying rebooting
}

# For PostgreSQL.
sql_at() { printf '%s\n' "$3" | psql -XAtqw -v ON_ERROR_STOP=1 -h "$1" -p "$2" -d postgres; }
sql() { sql_at "$HOLDFAST_MEMBER_HOST" "$HOLDFAST_MEMBER_PORT" "$1"; }
role_sql="CASE WHEN pg_is_in_recovery() THEN 'replica'
  WHEN current_setting('default_transaction_read_only')::boolean THEN 'fenced' ELSE 'primary' END"

# A server that refuses the login or has no free connection is not down. Output other than JSON casts no vote.
status_from() {
  sql "$1" 2> /dev/null || PGCONNECT_TIMEOUT=2 sql "$1" 2>&1 ||
    pg_isready -q -t 1 -h "$HOLDFAST_MEMBER_HOST" -p "$HOLDFAST_MEMBER_PORT"
}

# The parameter does not reach an open transaction, so the fence closes the sessions, except those of AWS and of this script.
fence_postgresql() {
  fence_with default_transaction_read_only
  since=$(sql 'SELECT now()')
  while :; do
    closed=$(sql "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE backend_type = 'client backend'
      AND backend_start < '$since' AND usename NOT IN ('rdsadmin', 'rdsrepladmin', current_user) AND NOT pg_is_in_recovery()")
    [ "$closed" != 0 ] || break
    sleep 1
  done
}
