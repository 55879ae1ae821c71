/** Failures while a member rejoins: which data it keeps or discards, and what it does not wait for. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../src/adapters/postgres/until.ts";
import type { Database, Outcome } from "../../../../src/ports/database.ts";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../contract/database.ts";

const [first] = await installations();
const binDir = (first as { binDir: string }).binDir;
const silent = { onProgress: () => undefined };

function becauseOf(outcome: Outcome<object>): string {
  assert.notEqual(outcome.kind, "succeeded");
  return outcome.kind === "succeeded" ? "" : outcome.because;
}

test("a server that cannot start for lack of memory keeps its data, and uses it once memory is available", {
  timeout: 120_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, before] = await lab.cluster(0);
  ok(await (before as Database).end(within(5000)));
  await (before as Database).close();
  const { dataDir } = lab.member("pg-b");
  // A member as version 0.1.0 leaves it, without previous settings to fall back to.
  rmSync(join(`${dataDir}.holdfast`, "settings.json"));
  const settings = { shared_buffers: "4TB" };
  const poorer = await lab.open("pg-b", { settings });
  const upstream = lab.upstream("pg-a", 1);
  const because = becauseOf(await poorer.rejoin({ upstream, ...silent }, within(30_000)));
  assert.match(because, /allocate memory.*its data is unchanged/s);
  assert.equal(existsSync(join(`${dataDir}.holdfast`, "diverged")), false);
  await poorer.close();
  const again = await lab.open("pg-b");
  assert.equal(ok(await again.rejoin({ upstream, ...silent }, within(30_000))).how, "started");
});

test("a standby is seeded although its primary writes more WAL than it normally retains", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const settings = { wal_keep_size: "0", max_wal_size: "32MB", min_wal_size: "32MB" };
  const a = await lab.open("pg-a", { settings });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const client = await lab.admin("pg-a");
  const writing: Promise<void>[] = [];
  const writeOn = async () => {
    for (let segment = 0; segment < 6; segment++) {
      await client.query("select pg_logical_emit_message(false, 'test', 'x'), pg_switch_wal()");
      await client.query("checkpoint");
    }
  };
  // Slow enough to be interrupted.
  const b = await lab.open("pg-b", { store: { ...lab.store, seedMegabytesPerSecondMax: 10 } });
  const onProgress = (text: string) => {
    if (/seeded \d+ %/.test(text) && writing.length === 0) writing.push(writeOn());
  };
  const { how } = ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(120_000)));
  assert.equal(how, "seeded");
  assert.equal(writing.length, 1);
  await writing[0];
  // No WAL is retained for it any more.
  const isLetGo = async () =>
    (await client.query("select from pg_replication_slots")).rowCount === 0 || undefined;
  await until(isLetGo, 20, within(10_000));
  await client.end();
});

test("an unusable data directory is removed to free space for the new one", {
  timeout: 120_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, before] = await lab.cluster(0);
  ok(await (before as Database).end(within(5000)));
  await (before as Database).close();
  const { dataDir } = lab.member("pg-b");
  // The leftovers of an agent that was killed during a rewind, and of one killed while it removed the replaced data.
  const memory = join(`${dataDir}.holdfast`, "member.json");
  writeFileSync(
    memory,
    JSON.stringify({ ...JSON.parse(readFileSync(memory, "utf8")), unfinished: "rewind" }),
  );
  // Left by version 0.1.0, beside the data directory.
  mkdirSync(join(`${dataDir}.replaced`, "base", "1"), { recursive: true });
  writeFileSync(join(`${dataDir}.replaced`, "base", "1", "1259"), "");
  const b = await lab.open("pg-b");
  let left: boolean[] | null = null;
  const onProgress = (text: string) => {
    if (/seeded \d+ %/.test(text))
      left ??= [join(dataDir, "base"), `${dataDir}.replaced`].map((path) => existsSync(path));
  };
  const { how } = ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
  assert.equal(how, "seeded");
  assert.deepEqual(left, [false, false]);
});

test("a member whose upstream hangs can follow another within seconds, and can be sealed immediately", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, b] = await lab.cluster(0);
  assert.ok(b);
  ok(await b.end(within(5000)));
  const client = await lab.admin("pg-a");
  await client.query(
    "select pg_logical_emit_message(false, 'test', repeat('x', 1000000)) from generate_series(1, 40)",
  );
  await client.end();
  await using way = await WayThatEnds.to(lab.member("pg-a").address, 4_000_000);
  const upstream = { ...lab.upstream("pg-a", 1), address: way.address };
  assert.match(
    becauseOf(await b.rejoin({ upstream, ...silent }, within(60_000))),
    /pg-b has received nothing from pg-a for 10 s/,
  );
  assert.equal((await b.inspect(1000)).state, "standby");
  const following = b.follow({ upstream, promotedAt: 1e15 }, within(60_000));
  ok(await b.seal({ basis: 7 }, within(5000)));
  assert.match(becauseOf(await following), /the member was sealed in the meantime/);
});

/** When the server crashes, a transaction is open across a checkpoint, with more savepoints than PostgreSQL reports to standbys. */
async function dieInSavepoints(lab: Lab, primary: Database): Promise<void> {
  const client = await lab.admin("pg-a");
  await client.query("create table steps (n int)");
  await client.query("begin");
  for (let n = 0; n < 80; n++) await client.query(`savepoint s${n}; insert into steps values (${n})`);
  const other = await lab.admin("pg-a");
  await other.query("checkpoint");
  await other.query("select pg_logical_emit_message(false, 'test', 'after'), pg_switch_wal()");
  ok(await primary.end(within(5000)));
}

test("the most recent primary can be promoted again after it crashed in a transaction with savepoints", {
  timeout: 240_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = await lab.cluster(0);
  assert.ok(a);
  await dieInSavepoints(lab, a);
  ok(await a.startSealed({ basis: 1 }, within(200_000)));
  ok(await a.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(20_000)));
});

test("a primary that crashed in a transaction with savepoints rejoins as a standby, and its old data is preserved", {
  timeout: 240_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [a, b] = await lab.cluster(0);
  assert.ok(a && b);
  await dieInSavepoints(lab, a);
  ok(await b.seal({ basis: 1 }, within(5000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(20_000)));
  const { how, divergence } = ok(
    await a.rejoin({ upstream: lab.upstream("pg-b", 2), ...silent }, within(200_000)),
  );
  assert.equal(how, "seeded");
  const kept = divergence?.keptIn ?? "";
  assert.ok(existsSync(join(kept, "PG_VERSION")));
  await eventually(a, ({ refused = "" }) => refused.includes(`is kept in ${kept}: remove it`));
});

/** A TCP relay that drops all traffic permanently, once one connection has received this many bytes from the server. */
class WayThatEnds implements AsyncDisposable {
  readonly address: { readonly host: string; readonly port: number };
  readonly #close: () => void;

  private constructor(port: number, close: () => void) {
    this.address = { host: "127.0.0.1", port };
    this.#close = close;
  }

  static async to(target: { readonly host: string; readonly port: number }, bytesMax: number) {
    const sockets = new Set<Socket>();
    let isSilent = false;
    const server = createServer((near) => {
      const far = connect(target);
      let bytes = 0;
      for (const socket of [near, far]) sockets.add(socket.on("error", () => undefined));
      near.on("data", (chunk) => void (isSilent || far.write(chunk)));
      far.on("data", (chunk) => {
        bytes += chunk.length;
        isSilent ||= bytesMax < bytes;
        if (!isSilent) near.write(chunk);
      });
      near.on("close", () => far.destroy());
      far.on("close", () => void (isSilent || near.destroy()));
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return new WayThatEnds((server.address() as AddressInfo).port, () => {
      for (const socket of sockets) socket.destroy();
      server.close();
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#close();
  }
}
