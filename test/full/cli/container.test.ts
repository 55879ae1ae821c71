/** `holdfast run --from` with real etcd and PostgreSQL, and a gRPC service on that database. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import {
  Containers,
  databaseAt,
  eventually,
  holdfast,
  isHealthy,
  primaryOf,
  statusAt,
} from "../../cli/container/containers.ts";
import { echoClient, startEcho } from "../../edge/parts/grpc.ts";

const skip = spawnSync("etcd", ["--version"]).status !== 0 && "etcd is not installed";

test("containers form a cluster, hand over without a failed gRPC call, and replace a lost volume", {
  skip,
}, async (t) => {
  await using echo = await startEcho();
  await using containers = new Containers();
  let hasPassed = false;
  t.after(() => hasPassed || console.log(containers.log));
  const { directory } = containers;
  await containers.configure(
    "127.0.8",
    `---
apiVersion: holdfast/v1
kind: Service
metadata: { name: echo }
spec:
  objectives: { availability: 99.9%, rto: 15s, rpo: 0s }
  dataStores: [shop-db]
  protocol: grpc
  endpoints: [{ region: east, url: "http://127.0.0.1:${echo.port}" }]
`,
  );
  const status = () => statusAt("127.0.8.2", directory);
  const untilHealthy = (primary: string) =>
    eventually(`${primary} is a protected primary`, () =>
      status().then((view) => isHealthy(view) && primaryOf(view) === primary),
    );

  // INSTALL-1
  let west = containers.start("west");
  containers.start("east");
  await eventually("west waits for north alone", () => /\[west\].*waiting for north/.test(containers.log));
  assert.equal(existsSync(join(containers.volume("west"), "config/etcd")), false);
  containers.start("north");
  await untilHealthy("pg-west");
  assert.match(containers.log, /database system is ready to accept connections/);

  await using stack = new AsyncDisposableStack();
  const pool = stack.adopt(new pg.Pool(databaseAt("127.0.8.2", directory)), (one) => one.end());
  pool.on("error", () => undefined);
  await pool.query("create table calls (text text)");
  echo.onUnary = (text) => pool.query("insert into calls values ($1)", [text]);
  const client = stack.use(echoClient("http://127.0.8.2:7480"));
  const failures: string[] = [];
  let [sent, isOver] = [0, false];
  const callers = Array.from({ length: 4 }, async () => {
    for (; !isOver; await sleep(20)) {
      const { code, details } = await client.unary(`call ${sent++}`);
      if (code !== 0) failures.push(`${code} ${details}`);
    }
  });
  try {
    const replacement = containers.start("west");
    await eventually("the second container waits for the volume", () =>
      containers.log.includes("to release"),
    );
    assert.equal(await west.stop(), 0);
    assert.equal(primaryOf(await status()), "pg-east");
    west = replacement;
    await untilHealthy("pg-west");
    const access = [
      "--topology",
      join(directory, "holdfast.yaml"),
      "--token-file",
      join(directory, "secrets/token"),
    ];
    await holdfast("switchover", "shop-db", "--reason", "test", ...access);
  } finally {
    isOver = true;
    await Promise.all(callers);
  }
  assert.deepEqual(failures, []);
  t.diagnostic(`${sent} unary calls during three switchovers`);

  await untilHealthy("pg-east");
  assert.equal(await west.stop(), 0);
  assert.equal(await containers.start("west", "east").exited, 5);
  // As the kubelet does for an fsGroup.
  execFileSync("chmod", ["-R", "g+rwX", containers.volume("west")]);
  west = containers.start("west");
  await untilHealthy("pg-east");

  assert.equal(await west.stop(), 0);
  rmSync(containers.volume("west"), { recursive: true });
  containers.start("west");
  await untilHealthy("pg-east");
  assert.equal(containers.log.match(/creating the control store/g)?.length, 1);
  const { rows } = await pool.query(
    "select count(*)::int as total, count(distinct text)::int as different from calls",
  );
  assert.deepEqual(rows, [{ total: sent, different: sent }]);
  hasPassed = true;
});
