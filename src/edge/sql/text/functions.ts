/** What the edge and the gate know about the functions of PostgreSQL and its common extensions. */

export const setOf = (words: string): ReadonlySet<string> => new Set(words.split(/\s+/));

/** These run a text as SQL, or read the tables that a text names. */
export const sqlRunningFunctions = setOf(
  `query_to_xml query_to_xmlschema query_to_xml_and_xmlschema table_to_xml table_to_xml_and_xmlschema schema_to_xml
   schema_to_xml_and_xmlschema database_to_xml database_to_xml_and_xmlschema ts_stat ts_rewrite crosstab crosstab2 crosstab3 crosstab4
   connectby xpath_table`,
);

/** These leave state in the backend that no query can list. */
export const hiddenStateFunctions = setOf(
  "setseed isn_weak pg_backup_start pg_replication_origin_session_setup",
);

export const signalFunctions = setOf("pg_cancel_backend pg_terminate_backend");

export const sessionLockFunctions = setOf(
  "pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared",
);

/** These may change the session in a way that the edge cannot repeat. */
export const sessionChangingFunctions: ReadonlySet<string> = new Set([
  ...sqlRunningFunctions,
  ...hiddenStateFunctions,
  ...sessionLockFunctions,
  ...setOf("set_limit pg_advisory_unlock pg_advisory_unlock_shared"),
]);

export const transactionLockFunctions = setOf(
  "pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared",
);

/** The first OID that is not PostgreSQL's own. */
export const firstUserOid = 16_384;

/** Whether this is the OID of one of PostgreSQL's functions for advisory locks. */
export function isAdvisoryLockOid(oid: number): boolean {
  return (2880 <= oid && oid <= 2891) || (3089 <= oid && oid <= 3096);
}

/** Volatile functions that are safe to call twice. */
export const repeatableFunctions = setOf(
  `pg_sleep pg_sleep_for pg_sleep_until random random_normal clock_timestamp timeofday gen_random_uuid uuidv4 uuidv7 uuid_generate_v4
   uuid_generate_v1 uuid_generate_v1mc gen_random_bytes gen_salt nextval currval lastval set_config pg_is_in_recovery pg_current_wal_lsn
   pg_current_wal_insert_lsn pg_relation_size pg_total_relation_size pg_database_size current_query pg_advisory_unlock_all`,
);

/** PostgreSQL's other volatile functions that do nothing, or nothing that outlasts a rollback and the session. */
export const transactionalFunctions: ReadonlySet<string> = new Set([
  ...transactionLockFunctions,
  ...setOf(`pg_advisory_lock pg_advisory_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared pg_advisory_unlock
    pg_advisory_unlock_shared pg_notify setval setseed lo_creat lo_create lo_open lo_close loread lowrite lo_get lo_put lo_from_bytea
    lo_lseek lo_lseek64 lo_tell lo_tell64 lo_truncate lo_truncate64 lo_unlink pg_table_size pg_indexes_size pg_lock_status
    pg_blocking_pids`),
]);

/** Keywords and read-only functions that often precede a parenthesis. An omission only costs a round trip before COMMIT. */
export const readOnlyWords = setOf(
  `select from where and or not in on as any all some exists values join using over filter by when then else lateral array row cast union
   intersect except distinct having between like ilike limit offset group case materialized varchar numeric decimal char timestamp
   count sum min max avg stddev variance bool_and bool_or percentile_cont percentile_disc array_agg string_agg json_agg jsonb_agg
   json_object_agg jsonb_object_agg row_number rank dense_rank lag lead first_value last_value ntile coalesce nullif greatest least
   abs round ceil ceiling floor trunc mod power sqrt exp ln log sign random lower upper length char_length octet_length concat concat_ws
   substring substr position strpos left right trim btrim ltrim rtrim lpad rpad replace split_part format md5 encode decode
   regexp_replace regexp_match regexp_matches starts_with now clock_timestamp extract date date_part date_trunc date_bin age timezone
   make_interval to_char to_date to_number to_timestamp unnest generate_series cardinality array_length array_position array_to_string
   string_to_array to_json to_jsonb row_to_json json_build_object jsonb_build_object json_build_array jsonb_build_array jsonb_each
   jsonb_array_elements jsonb_array_elements_text jsonb_array_length jsonb_typeof jsonb_extract_path_text to_tsvector to_tsquery
   plainto_tsquery websearch_to_tsquery ts_rank set_config current_setting current_schema current_database version`,
);
