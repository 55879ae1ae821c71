/** A singleton and the Valkey recipe in three regions of real processes. */
import assert from "node:assert/strict";
import type { ChildProcess } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { dirname, join } from "node:path";
import { after, before, describe, test } from "node:test";
import { findFreePorts, openStore } from "../../../src/adapters/adapters.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { findSingletons, killSingletons } from "../../../src/host/singleton-processes.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { Observer } from "../../../src/lab/observer.ts";
import type { World } from "../../../src/lab/world.ts";
import { eventually } from "../../eventually.ts";
import { compile, newWorld } from "../../lab/world.ts";
import { ask, recipe, server, serverVersion, skip, startValkey } from "./valkey-server.ts";

/** Writes its epoch every 50 ms, and needs a second to finish after SIGTERM. */
const ticker = (file: string) => `trap 'left=20' TERM
while [ "$left" != 0 ]; do echo $HOLDFAST_EPOCH >>${file}; sleep 0.05; left=\${left:+$((left - 1))}; done
echo $HOLDFAST_EPOCH finished >>${file}`;

describe("a singleton and Valkey follow the primary", { skip }, () => {
  const root = mkdtempSync(join(tmpdir(), "hf-"));
  const ticksFile = join(root, "ticks");
  const valkeys = new Map<string, { port: number; routePort: number; child?: ChildProcess }>();
  let world: World;
  let observer: Observer;
  let topology: Topology;

  const direct = (region: string, ...command: string[]) =>
    ask("127.0.0.1", valkeys.get(region)?.port, ...command);
  const routed = (region: string, ...command: string[]) =>
    ask("127.0.0.1", valkeys.get(region)?.routePort, ...command);
  const lease = () => observer.seen.leases.get("orders-db");
  const primary = () =>
    world.layout.regions.find(({ member }) => member?.name === lease()?.holder)?.name ?? "";
  const others = (region: string) => [...valkeys.keys()].filter((name) => name !== region);
  const ticks = () => readFileSync(ticksFile, "utf8").split("\n").filter(Boolean);
  const processesIn = (region: string) => findSingletons(world.region(region).member?.dataDir ?? "");

  async function untilTicking(afterEpoch: number): Promise<void> {
    await eventually(`a singleton after epoch ${afterEpoch}`, 60_000, () => {
      const { phase, epoch = 0 } = lease() ?? {};
      return phase === "committed" && afterEpoch < epoch && ticks().includes(String(epoch));
    });
    const epochs = ticks().map((line) => Number.parseInt(line, 10));
    assert.deepEqual(
      epochs,
      epochs.toSorted((a, b) => a - b),
      "a singleton ran after its successor had started",
    );
    assert.deepEqual(others(primary()).flatMap(processesIn), []);
  }

  /** Writes through a standby's edge, and waits until every Valkey has the write. */
  async function replicate(key: string): Promise<void> {
    const [far = ""] = others(primary());
    await eventually(
      `a write of ${key}`,
      30_000,
      async () => (await routed(far, "SET", key, "yes")) === "OK",
    );
    for (const region of valkeys.keys())
      await eventually(
        `${key} in ${region}`,
        30_000,
        async () => (await direct(region, "GET", key)) === "yes",
      );
    assert.match((await direct(primary(), "ROLE")) ?? "", /^master/);
    await untilRedundant(observer, topology, 100_000, AbortSignal.timeout(100_000));
  }

  before(
    async () => {
      chmodSync(root, 0o755);
      writeFileSync(ticksFile, "");
      chmodSync(ticksFile, 0o666);
      mkdirSync(join(root, "state"));
      chmodSync(join(root, "state"), 0o777);
      const plain = await layOut({
        root,
        profile: "balanced",
        witness: false,
        store: "embedded",
        rtoMs: 10_000,
      });
      const taken = plain.regions.flatMap(({ ports }) => Object.values(ports));
      const ports = (await findFreePorts(40)).filter((port) => !taken.includes(port));
      for (const { name } of plain.regions) {
        const [port = 0, routePort = 0] = ports.splice(0, 2);
        valkeys.set(name, { port, routePort, child: startValkey(join(root, `valkey-${name}`), port) });
      }
      const all = [...valkeys];
      const route = {
        name: "valkey",
        listen: Object.fromEntries(
          all.map(([name, { routePort }]) => [`edge-${name}`, `127.0.0.1:${routePort}`]),
        ),
        targets: Object.fromEntries(all.map(([name, { port }]) => [name, `127.0.0.1:${port}`])),
      };
      const fields = `singletons: [{ run: ticker }]\n  followingState: [{ run: valkey-role }]\n  tcpRoutes: [${JSON.stringify(route)}]`;
      const topologyText = plain.topologyText.replace(/^ {2}members:/m, `  ${fields}\n$&`);
      const layout = { ...plain, topologyText };
      topology = compile(layout);

      // All regions share this host, and so one allow list.
      const hook = join(root, "valkey-role.sh");
      copyFileSync(recipe("valkey-role.sh"), hook);
      const localPort = `case $HOLDFAST_REGION in ${all.map(([name, { port }]) => `${name}) port=${port};;`).join(" ")} esac`;
      const addresses = Object.entries(route.targets).map((pair) => pair.join("="));
      const as = process.getuid?.() === 0 ? "nobody" : userInfo().username;
      const commands = {
        ticker: { run: ["/bin/sh", "-c", ticker(ticksFile)], as },
        "valkey-role": {
          run: [
            "/bin/sh",
            "-c",
            `${localPort}; PATH=${dirname(server)}:$PATH exec ${hook} $port ${root}/state/$port ${addresses.join(" ")}`,
          ],
          as,
        },
      };
      process.env.HOLDFAST_COMMANDS = join(root, "commands.yaml");
      writeFileSync(process.env.HOLDFAST_COMMANDS, JSON.stringify(commands), { mode: 0o644 });

      world = newWorld(layout);
      await world.start(AbortSignal.timeout(180_000));
      observer = new Observer(await openStore(topology, layout.secretsDir, 2000));
    },
    { timeout: 200_000 },
  );

  after(
    async () => {
      await observer?.close();
      await world?.close();
      for (const { member } of world?.layout.regions ?? [])
        await killSingletons(member?.dataDir ?? "", AbortSignal.timeout(5000));
      for (const { child } of valkeys.values()) child?.kill("SIGKILL");
      rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    },
    { timeout: 60_000 },
  );

  test("the singleton runs only beside the primary, and every region's status says so", async (t) => {
    t.diagnostic(await serverVersion());
    await untilTicking(0);
    await replicate("first");
    const { secretsDir } = world.layout;
    const agent = `http://127.0.0.1:${world.region(others(primary())[0] ?? "").ports.agent}`;
    const token = readFileSync(join(secretsDir, "token"), "utf8").trim();
    const response = await fetch(`${agent}/v1/status`, { headers: { authorization: `Bearer ${token}` } });
    const { dataStores } = (await response.json()) as StatusView;
    const shown = dataStores[0]?.members.flatMap(({ region, remarks = [] }) =>
      remarks.filter(({ key }) => /^(singleton|hook)-/.test(key)).map(({ key, code }) => [region, key, code]),
    );
    assert.deepEqual(shown, [[primary(), "singleton-ticker", "healthy"]]);
  });

  test("in a switchover the singleton finishes before its successor starts, and Valkey keeps its data", async () => {
    const [epoch, to = ""] = [lease()?.epoch ?? 0, others(primary())[0]];
    await observer.submit({
      id: "switchover-1",
      kind: "switchover",
      dataStore: "orders-db",
      toRegion: to,
      ifEpoch: epoch,
      by: "test",
      why: "a test",
      at: Date.now(),
    });
    await untilTicking(epoch);
    assert.equal(primary(), to);
    assert.ok(ticks().includes(`${epoch} finished`));
    await replicate("second");
    assert.equal(await routed(to, "GET", "first"), "yes");
  });

  test("the fencer kills the singleton of a frozen agent, and a write that Valkey had not replicated is lost", async () => {
    const [epoch, old] = [lease()?.epoch ?? 0, primary()];
    // A password that the replicas lack stands for a broken link.
    for (const region of others(old)) await direct(region, "CONFIG", "SET", "masterauth", "wrong");
    await direct(old, "CLIENT", "KILL", "TYPE", "replica");
    assert.equal(await routed(old, "SET", "unreplicated", "yes"), "OK");
    world.one(old, "agent").signal("SIGSTOP");
    await untilTicking(epoch);
    for (const region of others(old)) await direct(region, "CONFIG", "SET", "masterauth", "");
    world.one(old, "agent").signal("SIGCONT");
    await replicate("third");
    for (const region of valkeys.keys())
      assert.deepEqual(
        [await routed(region, "GET", "second"), await direct(region, "GET", "unreplicated")],
        ["yes", ""],
      );
    await untilTicking(epoch);
  });

  test("the fencer kills the singleton of a killed agent, and its Valkey returns as a replica", async () => {
    const [epoch, old] = [lease()?.epoch ?? 0, primary()];
    const startAgain = world.one(old, "agent").stop();
    await untilTicking(epoch);
    // Its edge still has the old routing table.
    assert.notEqual(await routed(old, "SET", "stale", "yes"), "OK");
    assert.equal(await direct(old, "GET", "stale"), "");
    startAgain();
    await replicate("fourth");
    assert.match((await direct(old, "ROLE")) ?? "", /^slave/);
    await untilTicking(epoch);
  });

  test("the agent kills the singleton when PostgreSQL crashes", async () => {
    const [epoch, old] = [lease()?.epoch ?? 0, primary()];
    await world.endPostgres(old);
    await untilTicking(epoch);
    await replicate("fifth");
  });
});
