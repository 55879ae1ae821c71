/** Tests which startup errors of PostgreSQL 15 to 18 indicate corrupt data. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { indicatesCorruption } from "../../../../src/adapters/postgres/server/storage/corruption.ts";

test("data corruption is distinguished from host and configuration errors", () => {
  const damaged = [
    "PANIC:  could not locate a valid checkpoint record at 0/3000028",
    "FATAL:  could not locate required checkpoint record at 0/2000060; HINT:  If you are restoring from a backup, ...",
    "FATAL:  incorrect checksum in control file",
    'FATAL:  "/srv/pg" is not a valid data directory; DETAIL:  File "/srv/pg/PG_VERSION" is missing.',
    'FATAL:  could not open file "/srv/pg/PG_VERSION": Too many levels of symbolic links',
    'FATAL:  could not open directory "pg_xact": No such file or directory',
    'FATAL:  could not open file "base/1/1249": No such file or directory',
    "FATAL:  requested timeline 7 is not a child of this server's history",
    "FATAL:  invalid page in block 3 of relation base/1/1259",
    'FATAL:  could not access status of transaction 731; DETAIL:  Could not read from file "pg_xact/0000" at offset 0: read too few bytes.',
  ];
  const whole = [
    'FATAL:  could not access file "pg_stat_statements": No such file or directory',
    "FATAL:  recovery aborted because of insufficient parameter settings; DETAIL:  max_connections = 100 is a lower setting than on the primary server, where its value was 300.",
    "FATAL:  could not map anonymous shared memory: Cannot allocate memory",
    'PANIC:  could not write to file "pg_wal/xlogtemp.71": No space left on device',
    'FATAL:  could not open file "global/pg_filenode.map": Permission denied',
    'FATAL:  could not load /srv/pg/pg_hba.conf; LOG:  could not open file "/srv/pg/pg_hba.conf": No such file or directory',
    "FATAL:  database files are incompatible with server; DETAIL:  The data directory was initialized by PostgreSQL version 15, which is not compatible with this version 17.2.",
    'FATAL:  could not create lock file "/tmp/.s.PGSQL.5432.lock": Address already in use',
  ];
  for (const output of damaged) assert.equal(indicatesCorruption(output), true, output);
  for (const output of whole) assert.equal(indicatesCorruption(output), false, output);
});
