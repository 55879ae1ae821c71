#!/bin/sh
# PREVIEW: written from AWS's documentation, and never run against AWS.
# The commands of an external data store for RDS for MariaDB: docs/guide/external-databases.md.
# Usage: rds.sh DIRECTORY, which holds client.cnf. mariadb.sh must be beside this file.
set -eu
directory=$1

# An endpoint has the form INSTANCE.ID.REGION.rds.amazonaws.com.
instance=${HOLDFAST_MEMBER_HOST%%.*}
rds() { aws rds "$@" --region "$(echo "$HOLDFAST_MEMBER_HOST" | cut -d. -f3)" --output text; }
describe() { rds describe-db-instances --db-instance-identifier "$instance" --query "DBInstances[0].$1"; }
status() { HOLDFAST_ACTION=status "$(dirname "$0")/mariadb.sh" "$directory"; }
set_read_only() {
  group=$(describe 'DBParameterGroups[0].DBParameterGroupName')
  rds modify-db-parameter-group --db-parameter-group-name "$group" \
    --parameters "ParameterName=read_only,ParameterValue=$1,ApplyMethod=immediate"
}

case $HOLDFAST_ACTION in
status) status ;;
fence)
  set_read_only 1
  # The API only accepts the change. An instance that does not confirm it is not known to be fenced.
  while result=$(status); do
    case $result in *'"fenced"'* | *'"replica"'*) exit 0 ;; esac
    sleep 2
  done
  exit 1
  ;;
promote)
  source=$(describe ReadReplicaSourceDBInstanceIdentifier)
  [ "$source" = None ] || rds promote-read-replica --db-instance-identifier "$instance"
  until [ "$(describe ReadReplicaSourceDBInstanceIdentifier)" = None ]; do sleep 5; done
  rds wait db-instance-available --db-instance-identifier "$instance"
  set_read_only 0
  ;;
*) echo "create a new read replica of the primary" >&2; exit 1 ;;
esac
