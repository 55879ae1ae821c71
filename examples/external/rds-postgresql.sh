#!/bin/sh
# PREVIEW: tested with the AWS CLI against moto and PostgreSQL, and never run against AWS.
# The commands of an external data store for RDS for PostgreSQL: docs/guide/external-databases.md#fail-over-rds-or-aurora-preview.
# Usage: rds-postgresql.sh DIRECTORY, which holds settings. aws.sh must be beside this file.
set -eu
. "$(dirname "$0")/aws.sh"

status() {
  status_from "SELECT json_build_object(
    'role', $role_sql,
    'position', CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END - '0/0',
    'received', CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
      ELSE pg_current_wal_lsn() END - '0/0',
    'lagSeconds', (SELECT CASE WHEN latest_end_lsn <= flushed_lsn THEN 0
      ELSE abs(extract(epoch FROM now() - pg_last_xact_replay_timestamp())) END
      FROM pg_stat_wal_receiver WHERE status = 'streaming'),
    'problem', CASE WHEN pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming')
      THEN 'no WAL receiver is streaming (see the events and the log of the instance), or the user lacks pg_monitor' END)"
}

case $HOLDFAST_ACTION in
status) status ;;
fence) fence_postgresql ;;
promote)
  promote_replica
  unfence_with default_transaction_read_only
  ;;
*) fail "create a new read replica of the primary" ;;
esac
