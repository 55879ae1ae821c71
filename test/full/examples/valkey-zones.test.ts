/** The Valkey recipe with two zones in the first region. Each host has its own address, and all use the same ports. */
import type { ChildProcess } from "node:child_process";
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, userInfo } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { findFreePorts, openStore } from "../../../src/adapters/adapters.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { hostNames, layOut, neighbourName, regionNames } from "../../../src/lab/layout.ts";
import { Observer } from "../../../src/lab/observer.ts";
import type { World } from "../../../src/lab/world.ts";
import { eventually } from "../../eventually.ts";
import { compile, newWorld } from "../../lab/world.ts";
import { ask, client, recipe, serverVersion, skip, startValkey } from "./valkey-server.ts";

const hosts = hostNames({ withZones: true });
const [first] = regionNames;
const addressOf = (host: string) => `127.0.2.${hosts.indexOf(host) + 1}`;

describe("Valkey follows the primary between zones and regions", { skip }, () => {
  const root = mkdtempSync(join(tmpdir(), "hf-"));
  const running = new Map<string, ChildProcess>();
  const keys: string[] = [];
  let [port, routePort] = [0, 0];
  let world: World;
  let observer: Observer;
  let topology: Topology;

  const direct = (host: string, ...command: string[]) => ask(addressOf(host), port, ...command);
  const routed = (host: string, ...command: string[]) => ask(addressOf(host), routePort, ...command);
  const lease = () => observer.seen.leases.get("orders-db");
  const primary = () => hosts.find((host) => world.region(host).member?.name === lease()?.holder) ?? "";
  const start = (host: string) =>
    running.set(host, startValkey(join(root, `valkey-${host}`), port, addressOf(host)));

  /** Returns the function that starts the host again. */
  async function powerOff(host: string): Promise<() => Promise<void>> {
    const restart = world.killRegion(host);
    running.get(host)?.kill("SIGKILL");
    running.delete(host);
    await world.endPostgres(host);
    return async () => {
      start(host);
      await restart(AbortSignal.timeout(60_000));
    };
  }

  /** Every running edge accepts a write, and every running Valkey has it and all earlier ones, from the primary's host. */
  async function expectPrimaryOn(candidates: readonly string[]): Promise<void> {
    await eventually(
      `a primary on ${candidates.join(" or ")}`,
      60_000,
      () => lease()?.phase === "committed" && candidates.includes(primary()),
    );
    await eventually("the hook of the primary", 30_000, async () =>
      ((await direct(primary(), "ROLE")) ?? "").startsWith("master"),
    );
    for (const host of running.keys()) {
      const key = `key-${keys.length}`;
      await eventually(
        `a write through ${host}`,
        30_000,
        async () => (await routed(host, "SET", key, "1")) === "OK",
      );
      keys.push(key);
    }
    for (const host of running.keys()) {
      const role = host === primary() ? "master" : `slave\n${addressOf(primary())}\n${port}\nconnected`;
      await eventually(`the role of ${host}`, 30_000, async () =>
        ((await direct(host, "ROLE")) ?? "").startsWith(role),
      );
      await eventually(
        `all keys on ${host}`,
        30_000,
        async () => (await direct(host, "EXISTS", ...keys)) === String(keys.length),
      );
    }
    if (running.size === hosts.length)
      await untilRedundant(observer, topology, 100_000, AbortSignal.timeout(100_000));
  }

  before(
    async () => {
      chmodSync(root, 0o755);
      const plain = await layOut({
        root,
        profile: "balanced",
        witness: false,
        store: "embedded",
        rtoMs: 10_000,
        withZones: true,
        survivesZone: true,
        rpoMs: 5000,
        networks: Object.fromEntries(hosts.map((host) => [host, { address: addressOf(host), prefix: [] }])),
      });
      const taken = plain.regions.flatMap(({ ports }) => Object.values(ports));
      [port = 0, routePort = 0] = (await findFreePorts(50)).filter((one) => !taken.includes(one));
      const route = {
        name: "valkey",
        listen: Object.fromEntries(hosts.map((host) => [`edge-${host}`, `${addressOf(host)}:${routePort}`])),
        targets: Object.fromEntries(regionNames.map((host) => [host, `${addressOf(host)}:${port}`])),
        memberTargets: { "pg-west-b": `${addressOf(neighbourName)}:${port}` },
      };
      const fields = `followingState: [{ run: valkey-role }]\n  tcpRoutes: [${JSON.stringify(route)}]`;
      const layout = {
        ...plain,
        topologyText: plain.topologyText.replace(/^ {2}members:/m, `  ${fields}\n$&`),
      };
      topology = compile(layout);

      const hook = join(root, "valkey-role.sh");
      copyFileSync(recipe("valkey-role.sh"), hook);
      const as = process.getuid?.() === 0 ? "nobody" : userInfo().username;
      for (const host of hosts) {
        // The hosts share one loopback interface, so each gets a client that connects to its own Valkey.
        const bin = join(root, `bin-${host}`);
        mkdirSync(join(bin, "state"), { recursive: true });
        chmodSync(join(bin, "state"), 0o777);
        writeFileSync(join(bin, "valkey-cli"), `#!/bin/sh\nexec ${client} -h ${addressOf(host)} "$@"\n`, {
          mode: 0o755,
        });
        const commands = {
          "valkey-role": {
            run: ["/bin/sh", "-c", `PATH=${bin}:$PATH exec ${hook} ${port} ${bin}/state`],
            as,
          },
        };
        writeFileSync(join(bin, "commands.yaml"), JSON.stringify(commands), { mode: 0o644 });
        start(host);
      }
      world = newWorld({
        ...layout,
        regions: layout.regions.map((region) => ({
          ...region,
          prefix: ["env", `HOLDFAST_COMMANDS=${join(root, `bin-${region.name}`, "commands.yaml")}`],
        })),
      });
      await world.start(AbortSignal.timeout(180_000));
      observer = new Observer(await openStore(topology, layout.secretsDir, 2000));
    },
    { timeout: 200_000 },
  );

  after(
    async () => {
      await observer?.close();
      await world?.close();
      for (const child of running.values()) child.kill("SIGKILL");
      rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    },
    { timeout: 60_000 },
  );

  test("all Valkey servers replicate from the one on the first PostgreSQL primary's host", async (t) => {
    t.diagnostic(await serverVersion());
    await expectPrimaryOn([first]);
  });

  test("a switchover to the other zone also moves the Valkey primary, with its data", async () => {
    await observer.submit({
      id: "switchover-1",
      kind: "switchover",
      dataStore: "orders-db",
      toRegion: first,
      toMember: "pg-west-b",
      ifEpoch: lease()?.epoch ?? 0,
      by: "test",
      why: "a test",
      at: Date.now(),
    });
    await expectPrimaryOn([neighbourName]);
  });

  test("after the loss of that zone Valkey stays in the region, and the lost one returns as a replica", async () => {
    const powerOn = await powerOff(neighbourName);
    await expectPrimaryOn([first]);
    await powerOn();
    await expectPrimaryOn([first]);
  });

  test("after the loss of both zones Valkey continues in another region", async () => {
    await Promise.all([first, neighbourName].map(powerOff));
    await expectPrimaryOn(regionNames.slice(1));
  });
});
