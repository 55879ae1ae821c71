/** The recipes for following state, with real rsync and Valkey, in the order of actions that agents would run. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  globSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { hasAllOf } from "../../../src/core/model/database/observation.ts";
import { parseStatus } from "../../../src/runtime/status-output.ts";
import { eventually } from "../../eventually.ts";
import { ask, server, skip, startValkey } from "../../full/examples/valkey-server.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** Runs a recipe for the hosts `a` and `b`. The test changes `lease`. */
function recipe(script: string, argumentsOf: (host: string) => readonly string[]) {
  const lease = { primary: "a", epoch: 1, failoverEpoch: 0 };
  const run = (host: string, action: string) =>
    spawnSync(
      "sh",
      [fileURLToPath(new URL(`../../../examples/${script}`, import.meta.url)), ...argumentsOf(host)],
      {
        encoding: "utf8",
        env: {
          PATH: `${dirname(server)}:${process.env.PATH}`,
          HOLDFAST_ACTION: action,
          HOLDFAST_PRIMARY_REGION: lease.primary,
          HOLDFAST_EPOCH: String(lease.epoch),
          HOLDFAST_FAILOVER_EPOCH: String(lease.failoverEpoch),
        },
      },
    );
  const must = (host: string, action: string) => {
    const { status, stdout, stderr } = run(host, action);
    assert.equal(status, 0, stderr);
    return stdout;
  };
  return { lease, run, must, status: (host: string) => parseStatus(must(host, "status")) };
}

test("a directory follows the primary", async (t) => {
  const root = join(temporaryDirectory(t), "with space");
  const path = (...parts: string[]) => join(root, ...parts);
  const { lease, run, must, status } = recipe("whole-application/directory.sh", (host) => [
    path(host),
    path(`${host}-state`),
    `a=${path("a")}`,
    `b=${path("b")}`,
  ]);
  const write = (host: string, name: string, text = name) => {
    mkdirSync(dirname(path(host, name)), { recursive: true });
    writeFileSync(path(host, name), text);
  };
  const files = (directory: string) =>
    globSync("**", { cwd: directory })
      .filter((name) => statSync(join(directory, name)).isFile())
      .sort()
      .map((name) => readFileSync(join(directory, name), "utf8"));
  const setAside = (host: string) => files(path(`${host}-state`, "set-aside"));

  await t.test("the first copy keeps the files that only the standby had", () => {
    write("a", "one");
    write("a", "sub/two");
    write("b", "own");
    assert.notEqual(run("b", "rejoin").status, 0, "the primary's copy is not promoted yet");
    must("a", "promote");
    must("b", "rejoin");
    assert.deepEqual([files(path("b")), setAside("b")], [["one", "sub/two"], ["own"]]);
    assert.ok(status("b").setAside && status("b").lagMs !== null);
    rmSync(path("b-state", "set-aside"), { recursive: true });
  });

  await t.test("a change of the same size within a second, and a deletion, are copied", () => {
    for (const [text, at] of [
      ["1st", 1000.1],
      ["2nd", 1000.2],
    ] as const) {
      write("a", "one", text);
      utimesSync(path("a", "one"), at, at);
      must("b", "rejoin");
    }
    rmSync(path("a", "sub"), { recursive: true });
    must("b", "rejoin");
    assert.deepEqual([files(path("b")), status("b").setAside], [["2nd"], undefined]);
  });

  await t.test("a file that becomes a directory, and a file again, is copied", () => {
    for (const name of ["one/inner", "one"]) {
      rmSync(path("a", "one"), { recursive: true });
      write("a", name);
      must("b", "rejoin");
      assert.deepEqual(files(path("b")), [name]);
    }
  });

  await t.test("a primary's directory that has become read-only leaves the copy writable", () => {
    chmodSync(path("a"), 0o550);
    must("b", "rejoin");
    chmodSync(path("a"), 0o750);
    assert.equal(statSync(path("b")).mode & 0o777, 0o750);
  });

  await t.test(
    "only a copy that began after the fence reaches its position, and a switchover sets nothing aside",
    () => {
      write("a", "late");
      must("a", "fence");
      assert.equal(hasAllOf(status("b"), status("a")), false);
      must("b", "rejoin");
      assert.equal(hasAllOf(status("b"), status("a")), true);
      Object.assign(lease, { primary: "b", epoch: 2 });
      must("b", "promote");
      rmSync(path("b", "one"));
      must("a", "rejoin");
      assert.deepEqual(
        [files(path("a")), setAside("a"), status("a").role, status("b").role],
        [["late"], [], "replica", "primary"],
      );
    },
  );

  await t.test("after a failover the old primary sets aside what only it has", () => {
    write("b", "unsent");
    write("b", "late", "changed");
    Object.assign(lease, { primary: "a", epoch: 3, failoverEpoch: 3 });
    must("a", "promote");
    must("b", "rejoin");
    assert.deepEqual([files(path("b")), setAside("b")], [["late"], ["changed", "unsent"]]);
  });

  await t.test("a primary that was not fenced, as followingState was removed for a time, does too", () => {
    write("a", "unwatched");
    Object.assign(lease, { primary: "b", epoch: 4 });
    must("b", "promote");
    must("a", "rejoin");
    assert.deepEqual(setAside("a"), ["unwatched"]);
    Object.assign(lease, { primary: "a", epoch: 5 });
    must("a", "promote");
  });

  await t.test("an emptied primary is not promoted again, and empties no other copy", () => {
    rmSync(path("a"), { recursive: true });
    mkdirSync(path("a"));
    lease.epoch++;
    assert.equal(status("a").role, "fenced");
    assert.notEqual(run("a", "promote").status, 0);
    assert.notEqual(run("b", "rejoin").status, 0);
    assert.deepEqual(files(path("b")), ["late"]);
  });
});

test("Valkey follows the primary", { skip }, async (t) => {
  const root = temporaryDirectory(t);
  const [a = 0, b = 0] = await findFreePorts(2);
  const ports = { a, b };
  const servers = new Map<string, ReturnType<typeof startValkey>>();
  const send = (host: "a" | "b", ...command: string[]) => ask("127.0.0.1", ports[host], ...command);
  const stop = async (host: string) => {
    const child = servers.get(host);
    if (child?.kill()) await once(child, "exit");
  };
  const start = async (host: "a" | "b") => {
    servers.set(host, startValkey(join(root, host), ports[host]));
    await eventually("Valkey", 20_000, async () => /^\d/.test((await send(host, "DBSIZE")) ?? ""));
  };
  await using _ = { [Symbol.asyncDispose]: async () => void (await Promise.all([stop("a"), stop("b")])) };
  const { lease, run, must, status } = recipe("valkey/valkey-role.sh", (host) => [
    String(host === "a" ? a : b),
    join(root, `${host}-state`),
    `a=127.0.0.1:${a}`,
    `b=127.0.0.1:${b}`,
  ]);
  const follow = async (host: string) => {
    must(host, "rejoin");
    await eventually("the replica", 20_000, () => status(host).lagMs === 0);
  };
  await Promise.all([start("a"), start("b")]);

  await t.test(
    "a fenced primary refuses writes, its replica gets all others, and a switchover sets nothing aside",
    async () => {
      assert.match((await send("a", "SET", "early", "1")) ?? "READONLY", /READONLY/);
      must("a", "promote");
      await follow("b");
      await send("a", "RPUSH", "jobs", "1");
      must("a", "fence");
      assert.notEqual(await send("a", "RPUSH", "jobs", "2"), "2");
      const fenced = status("a");
      await eventually("the position", 20_000, () => hasAllOf(status("b"), fenced));
      Object.assign(lease, { primary: "b", epoch: 2 });
      must("b", "promote");
      await follow("a");
      assert.deepEqual(
        [await send("b", "LLEN", "jobs"), fenced.role, status("b").role, status("a").setAside],
        ["1", "fenced", "primary", undefined],
      );
    },
  );

  await t.test(
    "a replica with a wrong password reports it, and after a failover the old primary saves its jobs",
    async () => {
      await send("a", "CONFIG", "SET", "masterauth", "wrong", "masteruser", "wrong");
      await send("b", "CLIENT", "KILL", "TYPE", "replica");
      await send("b", "RPUSH", "jobs", "unsent");
      await eventually("the problem", 20_000, () => /masterauth/.test(status("a").problem));
      await stop("b");
      Object.assign(lease, { primary: "a", epoch: 3, failoverEpoch: 3 });
      must("a", "promote");
      await start("b");
      await follow("b");
      const [dump = ""] = globSync(join(status("b").setAside ?? assert.fail(), "*.rdb"));
      assert.deepEqual([readFileSync(dump).includes("unsent"), await send("b", "LLEN", "jobs")], [true, "1"]);
    },
  );

  await t.test(
    "a primary that was not fenced, as followingState was removed for a time, does too",
    async () => {
      await send("a", "CONFIG", "SET", "masterauth", "", "masteruser", "");
      await send("b", "REPLICAOF", "127.0.0.1", "1");
      await send("a", "SET", "unwatched", "1");
      Object.assign(lease, { primary: "b", epoch: 4 });
      must("b", "promote");
      await follow("a");
      const [dump = ""] = globSync(join(status("a").setAside ?? assert.fail(), "*.rdb"));
      assert.ok(readFileSync(dump).includes("unwatched"));
      Object.assign(lease, { primary: "a", epoch: 5 });
      must("a", "promote");
      await follow("b");
    },
  );

  await t.test("a primary that restarts is promoted again only if it still has its keys", async () => {
    assert.equal(status("a").role, "primary");
    await stop("a");
    await start("a");
    assert.equal(status("a").role, "fenced");
    must("a", "promote");
    await stop("a");
    rmSync(join(root, "a"), { recursive: true });
    await start("a");
    assert.notEqual(run("a", "promote").status, 0);
    assert.notEqual(run("b", "rejoin").status, 0);
    assert.equal(await send("b", "LLEN", "jobs"), "1");
  });
});
