/** A role of the topology gets a new password while its service works, and a host without an agent fetches what was changed. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, cpSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import { exit } from "../../../src/cli/exit.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");

const dataStore = (address: number, gate: number) => `---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  databases: [{ name: shop, owner: shop }]
  roles: [{ name: shop }]
  members: [{ name: pg-west, region: west, address: "127.0.0.1:${address}", gate: "127.0.0.1:${gate}", dataDir: ./pg/data }]
`;

test("rotating a role's password adds a second login until the first is retired, and secrets fetch copies the changes to another directory", {
  timeout: 240_000,
}, async (t) => {
  const cwd = realpathSync(temporaryDirectory(t));
  chmodSync(cwd, 0o755);
  const [agent, origin, http, admin, address = 0, gate = 0] = await findFreePorts(6);
  const ports = { agent, origin, http, admin };
  const more = dataStore(address, gate);
  writeOneRegion(cwd, { name: "secrets", leaseProfile: "balanced", ports, more });
  const folder = join(cwd, "secrets");
  const running: ChildProcess[] = [];
  const begin = (...args: readonly string[]) => {
    const own = ["--topology", "holdfast.yaml", "--region", "west", "--state-dir", join(cwd, "state")];
    running.push(spawn(process.execPath, [cli, ...args, ...own], { cwd, stdio: "ignore" }));
  };
  const secrets = (...args: readonly string[]) =>
    holdfast(["secrets", ...args, "--token-file", join(folder, "token")], { cwd, timeoutMs: 90_000 });
  const passwords = () =>
    JSON.parse(readFileSync(join(folder, "roles.json"), "utf8")) as Record<string, string>;
  const connect = async (user: string, password = passwords()[user]) => {
    const client = new Client({ host: "127.0.0.1", port: address, user, password, database: "shop" });
    client.on("error", () => undefined);
    await client.connect();
    return client;
  };
  try {
    begin("fencer");
    begin("edge", "run", "--secrets-dir", folder);
    begin("agent", "--secrets-dir", folder, "--pg-setting", "dynamic_shared_memory_type=mmap");
    await eventually("a primary", 60_000, async () => {
      const { stdout } = await holdfast(["status", "--json", "--token-file", join(folder, "token")], { cwd });
      return /"primary": \{/.test(stdout);
    });
    const unknown = await secrets("rotate", "nobody");
    assert.equal(unknown.code, exit.invalid, unknown.stderr);
    assert.match(unknown.stderr, /there is no secret nobody; known secrets: app, .*, shop$/m);

    const first = await secrets("rotate", "shop");
    assert.equal(first.code, 0, first.stderr);
    assert.match(first.stdout, /shop has its first password/);
    const service = await connect("shop");
    await service.query("create table sales (n int)");
    const old = passwords().shop;
    cpSync(folder, join(cwd, "copy"), { recursive: true });

    const second = await secrets("rotate", "shop");
    assert.equal(second.code, 0, second.stderr);
    assert.match(second.stdout, /user {6}shop_b/);
    const next = await connect("shop_b");
    await next.query("insert into sales values (1)");
    assert.deepEqual((await next.query("select current_user as who")).rows, [{ who: "shop" }]);
    await (await connect("shop", old)).end();
    const early = await secrets("retire", "shop");
    assert.equal(early.code, exit.refused);
    assert.match(early.stderr, /1 session still uses shop: move the services to shop_b first/);
    await service.end();
    const retired = await secrets("retire", "shop");
    assert.equal(retired.code, 0, retired.stderr);
    await assert.rejects(connect("shop", old), /password authentication failed/);
    await (await connect("shop_b")).end();
    await next.end();

    const fetched = await secrets("fetch", "--secrets-dir", join(cwd, "copy"));
    assert.equal(fetched.code, 0, fetched.stderr);
    assert.match(fetched.stdout, /has the newest secrets now \("retire role:shop" by /);
    for (const name of readdirSync(folder))
      assert.equal(
        readFileSync(join(cwd, "copy", name), "utf8"),
        readFileSync(join(folder, name), "utf8"),
        name,
      );
    assert.match(
      (await secrets("fetch", "--secrets-dir", join(cwd, "copy"))).stdout,
      /has the newest secrets$/m,
    );
    const empty = await secrets("fetch", "--secrets-dir", join(cwd, "pg"));
    assert.equal(empty.code, exit.invalid);
    assert.match(empty.stderr, /copy the whole directory from a region once/);
  } finally {
    for (const child of running) child.kill("SIGKILL");
    const dataDir = join(cwd, "pg", "data");
    await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(5000));
  }
});
