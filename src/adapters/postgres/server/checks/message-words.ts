/** The words of PostgreSQL's common errors, in lower case. A missing word only makes an exported message less precise (LOGGED-3). */
export const messageWords: ReadonlySet<string> = new Set(
  `a aborted accepting access active add after aggregate all allocate allowed already alter ambiguous among an
and another any apply archive archiving are argument array as assigned at authentication autovacuum
available backend backup base be because been before begin being bigint bind block blocks boolean buffer
busy but by byte bytea cache cached called can cancel canceled canceling cannot cast change character check
checkpoint checkpoints checksum chunk clause client close closed code collation column columns command
commands commit committed concurrent conflict connect connection connections constraint contains continue
conversion convert copy corrupt corrupted could create current cursor data database date date/time deadlock
default defined delete denied depend dependencies depth detected device directory disk division do does
domain double drop due duplicate during empty encoding end ended enough enum error exceeded exceeds
exclusion execute exist exists exit expected expression extend extension failed failure field file files
find flush for foreign format found from fsync full function group has have identity idle if ignored in
index input input/output insert integer interval into invalid is isolation it item its json jsonb key large
left length limit literal load locally lock locks log logical long lookup lost malformed many match matching
max_locks_per_transaction max_wal_size maximum memory message mismatch missing mode more multiple must name
near new no not not-null null number numeric object objects obtain occurring of oid old on one only open
operation operator option or other out output outside overflow owner page parameter parameters partition
password peer pending permission permitted plan pointer policy precision prepared primary privilege process
progress public publication query range reached read read-only read/write receive record recovery reference
referenced refused relation remove removed rename replicated replication request requested required requires
reset resource result returned role rollback row row-level rows savepoint schema security segment select
send sequence serialize server session set shared should size slot slots smallint snapshot space
specification stack standby start statement still stream streaming subquery subscription such supplies
supported synchronous syntax system table temp_file_limit temporary terminated terminating text than that
the there this time timed timeline timeout timestamp to toast too transaction transactions trigger truncate
tuple type unexpected unique unknown unrecognized unsupported unterminated until update used user using uuid
vacuum vacuumed valid value values varying verification version view violates wait waiting wal was when
where while with within without wraparound write zero zone`.split(/\s/),
);
