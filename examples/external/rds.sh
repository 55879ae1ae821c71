#!/bin/sh
# PREVIEW: tested with the AWS CLI against moto and MariaDB, and never run against AWS.
# The commands of an external data store for RDS for MariaDB: docs/guide/external-databases.md#fail-over-rds-or-aurora-preview.
# Usage: rds.sh DIRECTORY, which holds client.cnf. aws.sh and mariadb.sh must be beside this file.
set -eu
. "$(dirname "$0")/aws.sh"

in_mariadb() { HOLDFAST_ACTION=$1 "$(dirname "$0")/mariadb.sh" "$directory"; }
status() { in_mariadb status; }

case $HOLDFAST_ACTION in
status) status ;;
fence) fence_with read_only ;;
promote)
  # AWS does not wait for what the replica has received and not yet applied.
  in_mariadb apply-relay-log
  promote_replica
  unfence_with read_only
  ;;
*) fail "create a new read replica of the primary" ;;
esac
