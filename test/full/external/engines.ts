/** Real database servers, set up as docs/guide/external-databases.md says. */
import { globSync, readFileSync } from "node:fs";
import mysql from "mysql2/promise";
import pg from "pg";

export function openPool(url: string) {
  const idsOf = (rows: unknown) => (Array.isArray(rows) ? rows.map(({ id }) => Number(id)) : []);
  if (url.startsWith("mysql:")) {
    const pool = mysql.createPool(url);
    return { ids: async (sql: string) => idsOf((await pool.query(sql))[0]), end: () => pool.end() };
  }
  const pool = new pg.Pool({ connectionString: url }).on("error", () => {});
  return { ids: async (sql: string) => idsOf((await pool.query(sql)).rows), end: () => pool.end() };
}

/** Shell commands. They run on the member's machine and in its directory, which is named after its address. */
export interface Engine {
  readonly name: string;
  readonly scheme: string;
  /** The recipe's files. `$HOME` is the directory above the members'. */
  readonly files: Readonly<Record<string, string>>;
  readonly argument: string;
  readonly createPrimary: string;
  /** `$WEST` is the primary's address. */
  readonly createReplica: string;
  /** Starts the server so that it would take writes. */
  readonly startWritable: string;
  readonly kill: string;
  /** What an operator runs if a crashed primary cannot rejoin as it is. `$EAST` is the new primary's address. */
  readonly copyAnew?: string;
}

export const port = 3306;

const client = "mariadb --no-defaults -S sock -u root";
const startMariadb = (id: number, readOnly: string) => `
  /usr/sbin/mariadbd --no-defaults --datadir=$PWD/data --socket=$PWD/sock --pid-file=$PWD/pid --tmpdir=$PWD --port=${port} \\
    --skip-name-resolve --server-id=${id} --log-bin=binlog --log-slave-updates --gtid-strict-mode --sync-binlog=1 \\
    --slave-net-timeout=4 --read-only=${readOnly} --innodb-log-file-size=8M >> log 2>&1 &
  until ${client} -e 'do 1' 2> /dev/null; do sleep 0.2; done`;
const installMariadb = `mariadb-install-db --no-defaults --datadir=$PWD/data --tmpdir=$PWD --skip-test-db \\
  --auth-root-authentication-method=normal --innodb-log-file-size=8M`;
const guide = readFileSync(new URL("../../../docs/guide/external-databases.md", import.meta.url), "utf8");
/** The guide's statements for the first start. */
const [, onPrimary, onReplica] = (/```sql\n([^`]*)```/.exec(guide)?.[1] ?? "")
  .replaceAll("…", "secret")
  .replace("10.1.0.20", "$WEST")
  .split(/^-- On .*$/m);

const mariadb: Engine = {
  name: "mariadb",
  scheme: "mysql",
  argument: "",
  files: {
    "client.cnf": "[client]\nuser=holdfast\npassword=secret\n",
    "source.sql": "MASTER_USER = 'replicator', MASTER_PASSWORD = 'secret'",
    "power-off": `#!/bin/sh\ncd $HOME/$HOLDFAST_MEMBER_HOST && [ ! -e unreachable ] && [ ! -e pid ]\n`,
  },
  createPrimary: `${installMariadb}; ${startMariadb(1, "ON")}; ${client} -e "${onPrimary}
    create database shop; create table shop.orders (id int primary key);
    grant select, insert on shop.* to app identified by 'app'"`,
  createReplica: `${installMariadb}; ${startMariadb(2, "ON")}; ${client} -e "${onReplica}"`,
  startWritable: startMariadb(1, "OFF"),
  kill: "kill -9 $(cat pid); rm pid",
};

const bin = globSync("/usr/lib/postgresql/*/bin")[0];
const startPostgres = `${bin}/pg_ctl -D data -l log start`;

const postgresql: Engine = {
  name: "postgresql",
  scheme: "postgres",
  argument: "settings",
  files: {
    // A pipe into the member's machine takes the place of ssh.
    settings: `export PGUSER=postgres
      on_member() { cd $HOME/$HOLDFAST_MEMBER_HOST && [ ! -e unreachable ] && echo "$1" > job && return "$(cat code)"; }
      data_dir=data stop='{ ${bin}/pg_ctl -D data stop || ! ${bin}/pg_ctl -D data status; }' start='${startPostgres}' conninfo=user=postgres`,
  },
  createPrimary: `${bin}/initdb -N -A trust -U postgres data
    printf 'host all all all trust\\nhost replication all all trust\\n' >> data/pg_hba.conf
    printf "%s\\n" "listen_addresses='*'" port=${port} "unix_socket_directories=''" wal_keep_size=1GB wal_receiver_timeout=5s \\
      dynamic_shared_memory_type=mmap >> data/postgresql.conf
    ${startPostgres}
    psql -h 127.0.0.1 -p ${port} -U postgres -c 'create user app' -c 'create database shop owner app'
    psql -h 127.0.0.1 -p ${port} -U app shop -c 'create table orders (id int primary key)'`,
  createReplica: `${bin}/pg_basebackup -N -c fast -R -h $WEST -p ${port} -U postgres -D data; ${startPostgres}`,
  copyAnew: `${bin}/pg_ctl -D data stop; rm -r data
    ${bin}/pg_basebackup -N -c fast -R -h $EAST -p ${port} -U postgres -D data; ${startPostgres}`,
  startWritable: `rm -f data/postmaster.pid; ${startPostgres}`,
  kill: `${bin}/pg_ctl -D data -m immediate stop`,
};

export const engines = [mariadb, postgresql];
