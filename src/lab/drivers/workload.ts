/**
 * SQL clients that use real drivers. Each runs the transactions of `kinds` in turn, through its driver's own transaction API if it
 * has one. Each transaction has a unique tag that ends with its number, and is never retried.
 *
 * A client in another language prints `TAG OUTCOME [ID]` for each, and then waits for a line. It exits at the end of its input.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Client } from "pg";
import { assetFile } from "../../host/program-file.ts";

export const schema = `
  create table accounts (id int primary key, balance int not null default 0);
  insert into accounts select generate_series(1, 200);
  create table ledger (id bigserial primary key, tag text not null, low int, high int);
  create table lines (id bigserial primary key, ledger_id bigint not null, tag text not null)`;

export const kinds = [
  "autocommit insert",
  "locking read and transfer",
  "transfer",
  "generated ID and child row",
];

/** `outcome`: `ok`, a SQLSTATE, or `closed`. `id`: what an insert has returned. Resolves to false to stop the client. */
export type OnOutcome = (tag: string, outcome: string, id: string) => Promise<boolean>;

const source = (name: string) => assetFile(`src/lab/drivers/clients/${name}`);
const python = ["/usr/bin/python3", source("client.py")];
const java = [
  "java",
  "-XX:TieredStopAtLevel=1",
  "-cp",
  "/usr/share/java/postgresql.jar",
  source("Client.java"),
];
const programs: Readonly<Record<string, readonly string[]>> = {
  "libpq-simple": python,
  "libpq-extended": python,
  psycopg: python,
  "jdbc-simple": java,
  "jdbc-extended": java,
  pdo: ["php", source("client.php")],
  "active-record": ["ruby", source("client.rb")],
};
/** Those that come with Holdfast or from Debian. */
export const packagedDrivers = ["pg-simple", "pg-extended", ...Object.keys(programs)];
export const drivers = [...packagedDrivers, "postgres.js"];

type Run = (sql: string, ...values: (string | number)[]) => Promise<string>;

interface Driver {
  readonly run: Run;
  transaction(body: (run: Run) => Promise<string>): Promise<string>;
  end(): Promise<void>;
}

export async function connect(url: string): Promise<Client> {
  const client = new Client(url).on("error", () => undefined);
  await client.connect();
  return client;
}

/** `packages`: the directory in which postgres.js is installed. */
export async function runClient(
  { url, driver, name, packages }: Readonly<Record<"url" | "driver" | "name" | "packages", string>>,
  onOutcome: OnOutcome,
): Promise<void> {
  const program = programs[driver];
  if (program) return runProgram([...program, driver, url, name], onOutcome);
  const session =
    driver === "postgres.js" ? postgresJs(url, packages) : nodePostgres(url, driver === "pg-simple");
  for (let n = 0, continues = true; continues; n++) {
    const tag = `${name}-${n}`;
    continues = await work(session, n % kinds.length, tag).then(
      (id) => onOutcome(tag, "ok", id),
      ({ code = "" }) => onOutcome(tag, /^\d/.test(code) ? code : "closed", ""),
    );
  }
  await session.end();
}

async function runProgram([program = "", ...words]: readonly string[], onOutcome: OnOutcome): Promise<void> {
  const child = spawn(program, words, { stdio: ["pipe", "pipe", "inherit"] });
  await once(child, "spawn");
  const closed = once(child, "close");
  // The exit code reports a client that died.
  child.stdin.on("error", () => undefined);
  for await (const line of createInterface(child.stdout)) {
    const [tag = "", outcome = "", id = ""] = line.split(" ");
    if (await onOutcome(tag, outcome, id)) child.stdin.write("\n");
    else child.stdin.end();
  }
  const [code] = await closed;
  if (code !== 0) throw new Error(`${program} exited with ${code}: is its PostgreSQL driver installed?`);
}

function nodePostgres(url: string, isSimple: boolean): Driver {
  let client: Client | null = null;
  const run: Run = async (sql, ...values) => {
    client ??= await connect(url);
    const inline = sql.replace(/\$(\d)/g, (_, n) => `'${values[Number(n) - 1]}'`);
    const { rows } = await (isSimple ? client.query(inline) : client.query(sql, values)).catch((error) => {
      if (error.code === "40001") throw error;
      client?.end().catch(() => undefined);
      client = null;
      throw error;
    });
    return String(rows[0]?.id ?? "");
  };
  return {
    run,
    async transaction(body) {
      try {
        await run("begin");
        const id = await body(run);
        await run("commit");
        return id;
      } catch (error) {
        await run("rollback").catch(() => undefined);
        throw error;
      }
    },
    end: async () => client?.end(),
  };
}

interface PostgresJs {
  unsafe(sql: string, values: unknown[], options: object): Promise<{ id?: string }[]>;
  begin(body: (sql: PostgresJs) => Promise<string>): Promise<string>;
  end(): Promise<void>;
}

function postgresJs(url: string, packages: string): Driver {
  const loaded = createRequire(join(packages, "package.json"))("postgres");
  const pool: PostgresJs = (loaded.default ?? loaded)(url, { max: 1 });
  const runIn =
    (session: PostgresJs): Run =>
    async (sql, ...values) =>
      String((await session.unsafe(sql, values, { prepare: true }))[0]?.id ?? "");
  return {
    run: runIn(pool),
    transaction: (body) => pool.begin((session) => body(runIn(session))),
    end: () => pool.end(),
  };
}

function work(driver: Driver, kind: number, tag: string): Promise<string> {
  const insert = "insert into ledger (tag) values ($1) returning id";
  if (kind === 0) return driver.run(insert, tag);
  return driver.transaction(async (run) => {
    if (kind === 3) {
      const id = await run(insert, tag);
      await run("insert into lines (ledger_id, tag) values ($1, $2)", id, tag);
      return id;
    }
    const low = 1 + Math.floor(Math.random() * 199);
    const high = low + 1 + Math.floor(Math.random() * (200 - low));
    if (kind === 1) await run("select balance from accounts where id = $1 for update", low);
    await run("update accounts set balance = balance - 1 where id = $1", low);
    await run("update accounts set balance = balance + 1 where id = $1", high);
    return run("insert into ledger (tag, low, high) values ($1, $2, $3)", tag, low, high);
  });
}
