/** An external primary under write load, for handover tests. */
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "pg";
import type { OldPrimary } from "../../../../src/adapters/postgres/server/storage/handover.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { within } from "../../../contract/database.ts";
import { OldCluster } from "../old-cluster.ts";

export const password = "of: the\\ old 'one'";

/** A cluster whose superuser has a password, and `kept` with 100 rows. */
export async function makeOldPrimary(
  conf = "",
  binDir?: string,
): Promise<{ old: OldCluster; from: OldPrimary }> {
  const old = await OldCluster.make(conf, binDir);
  const admin = await old.admin();
  await admin.query(`alter role "${old.account.name}" password '${password.replaceAll("'", "''")}'`);
  await admin.query("create table kept (id bigserial primary key, note text)");
  await admin.query("insert into kept (note) select 'before' from generate_series(1, 100)");
  await admin.end();
  const addresses = [{ host: "127.0.0.1", port: old.port }];
  return { old, from: { addresses, user: old.account.name, password, tls: {} } };
}

/** Waits until the member has all the data. */
export async function untilCopied(member: Database): Promise<void> {
  const isThere = async () => {
    const { follows } = await member.inspect(500);
    return follows?.behindBytes === 0 ? true : undefined;
  };
  await until(isThere, 50, within(60_000));
}

export async function connect(port: number, user: string, secret = password): Promise<Client> {
  const client = new Client({
    host: "127.0.0.1",
    port,
    user,
    password: secret,
    database: "postgres",
    connectionTimeoutMillis: 1000,
  });
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

/** Writes rows in sequence, wherever writes are accepted, and records the acknowledged ones. */
export class Writer {
  readonly acknowledged: number[] = [];
  longestMs = 0;
  /** The wall-clock start and end of the longest pause. */
  longest = { from: 0, to: 0 };
  #isOver = false;
  readonly #done: Promise<void>;

  constructor(ports: readonly number[], user: string, secret = password) {
    this.#done = this.#write(ports, user, secret);
  }

  async #write(ports: readonly number[], user: string, secret: string): Promise<void> {
    let last = performance.now();
    let client: Client | null = null;
    for (let turn = 0; !this.#isOver; turn++) {
      try {
        client ??= await connect(ports[turn % ports.length] as number, user, secret);
        const { rows } = await client.query("insert into kept (note) values ('during') returning id");
        this.acknowledged.push(Number(rows[0].id));
        const now = performance.now();
        if (this.longestMs < now - last) {
          this.longestMs = now - last;
          this.longest = { from: Date.now() - this.longestMs, to: Date.now() };
        }
        last = now;
      } catch {
        await client?.end().catch(() => undefined);
        client = null;
        await sleep(5);
      }
    }
    await client?.end().catch(() => undefined);
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }
}

/** The acknowledged rows that the database does not have. */
export async function missingOf({ acknowledged }: Writer, client: Client): Promise<readonly number[]> {
  const { rows } = await client.query("select array_agg(id::int) as ids from kept");
  const there = new Set<number>(rows[0].ids);
  return acknowledged.filter((id) => !there.has(id));
}
