/** The troubles of an ordinary bad day. Plain PostgreSQL survives each of them. */
import { setTimeout as sleep } from "node:timers/promises";
import { breakDisk } from "../../src/lab/net/disk.ts";
import { runTool } from "../../src/lab/net/tool.ts";
import type { Role } from "../../src/lab/process.ts";
import { isolate } from "../../src/lab/scenarios/cut.ts";
import { continueLater } from "../../src/lab/scenarios/inject-fault.ts";
import type { Sessions } from "./sessions.ts";
import type { Twin, TwinHost } from "./twin.ts";

export interface TroubleContext {
  readonly twin: Twin;
  /** For the sessions that cause the trouble. Their errors count too. */
  readonly load: Sessions;
  /** How long a lasting trouble lasts. */
  readonly forMs: number;
  readonly backends: number;
  readonly signal: AbortSignal;
}

interface Trouble {
  readonly text: string;
  /** It keeps the database busy, which therefore gets a core of its own. Otherwise all processes share all cores. */
  readonly isLoad?: true;
  /** Resolves when the trouble is over. */
  cause(context: TroubleContext): Promise<void>;
}

const stallMs = 3000;
const scan = "SELECT count(*) FROM history WHERE id <= 50000 AND lower(note) = 'x'";
const sort = "SET work_mem = '64kB'; SELECT note FROM history WHERE id <= 50000 ORDER BY note OFFSET 50000";
/** What the scans and sorts read. */
export const history = `CREATE TABLE history AS SELECT id, md5(id::text) AS note FROM generate_series(1, 200000) id;
  ANALYZE history`;

/** Stalls come first, because an agent that has seen delays allows for them in later rows. */
export const troubles: Readonly<Record<string, Trouble>> = {
  none: { text: "No trouble", cause: ({ signal }) => sleep(5000, undefined, { signal }) },
  "agent-stall": stallAtPrimary("agent", "agent"),
  "edge-stall": stallAtPrimary("edge", "edge, or HAProxy,"),
  "fencer-stall": stallAtPrimary("fencer", "fencer"),
  "etcd-stall": stallAtPrimary("etcd", "etcd"),
  "other-stalls": {
    text: "Each process of the other two hosts stalls for 3 s, in turn",
    async cause({ twin, signal }) {
      for (const host of twin.hosts.slice(1))
        for (const role of ["agent", "edge", "fencer", "etcd"] as const) await stall(host, role, signal);
    },
  },
  "udp-loss": {
    text: "5 % of all UDP packets are lost",
    async cause({ twin, forMs, signal }) {
      const rule = "meta l4proto udp iifname eth0 numgen random mod 100 < 5 drop";
      const chain = `chain arriving { type filter hook prerouting priority -300; ${rule}; }`;
      for (const host of twin.hosts) on(host, "nft", `table inet udp_loss { ${chain}; }`);
      await sleep(forMs, undefined, { signal });
      for (const host of twin.hosts) on(host, "nft", "delete table inet udp_loss");
    },
  },
  "agent-restarts": {
    text: "Each agent restarts, in turn",
    async cause({ twin, signal }) {
      for (const agent of twin.hosts.flatMap((host) => withRole(host, "agent"))) {
        await agent.end(30_000);
        agent.start();
        await agent.ready(signal);
        await twin.settled();
      }
    },
  },
  "witness-reboot": {
    text: "The witness reboots, and is unreachable for 10 s",
    async cause({ twin: { network, hosts }, signal }) {
      const { site, processes } = hosts[2];
      await Promise.all(processes.map((one) => one.end(10_000)));
      isolate(network, [site.name], 10_000);
      await sleep(10_000, undefined, { signal });
      for (const one of processes) one.start();
      await Promise.all(processes.map((one) => one.ready(signal)));
    },
  },
  "full-link": {
    text: "A clone fills the primary's uplink of 30 Mbit/s, which queues for 200 ms",
    async cause({ twin }) {
      const [host] = twin.hosts;
      on(host, "tc", ..."qdisc add dev eth0 root tbf rate 30mbit burst 64k latency 200ms".split(" "));
      await twin.clone();
      on(host, "tc", ..."qdisc del dev eth0 root".split(" "));
    },
  },
  "slow-commits": {
    text: "The primary's volume takes up to 2 s for each operation",
    async cause({ twin, forMs, signal }) {
      const disk = breakDisk(twin.disk, { kind: "disk-slow", upTo: 2000 }, forMs);
      await sleep(forMs, undefined, { signal });
      await disk.end(signal);
    },
  },
  "no-connections": {
    text: "A leaking pool uses up `max_connections`, and keeps trying",
    isLoad: true,
    async cause({ twin, load, forMs, signal }) {
      const until = performance.now() + forMs;
      const leak = async () => {
        while (performance.now() < until && !signal.aborted)
          await load.connect(twin.entries[0].sql).catch(() => sleep(200));
      };
      await Promise.all(Array.from({ length: 4 }, leak));
    },
  },
  "login-storm": {
    text: "100 clients log in for each statement",
    isLoad: true,
    async cause({ twin, load, forMs, signal }) {
      for (let index = 0; index < 100; index++)
        load.run("login", async () => {
          while (!load.isOver) {
            const client = await load.connect(twin.entries[0].sql);
            await client.query("SELECT 1");
            await client.end();
          }
        });
      await sleep(forMs, undefined, { signal });
    },
  },
  "spilling-sorts": {
    text: "A quarter as many sessions repeat a sort that spills to disk",
    isLoad: true,
    cause: (context) => saturate(context, Math.ceil(context.backends / 4), sort),
  },
  "busy-backends": {
    text: "Hundreds of sessions repeat a table scan",
    isLoad: true,
    cause: (context) => saturate(context, context.backends, scan),
  },
};

/** A twin without such a process has no trouble. */
function stallAtPrimary(role: Role, name: string): Trouble {
  return {
    text: `The primary's ${name} stalls for 3 s`,
    cause: ({ twin, signal }) => stall(twin.hosts[0], role, signal),
  };
}

async function stall(host: TwinHost, role: Role, signal: AbortSignal): Promise<void> {
  for (const one of withRole(host, role)) {
    one.signal("SIGSTOP");
    continueLater(one.pids, stallMs);
    await sleep(stallMs + 500, undefined, { signal });
  }
}

/** The sessions log in first, as those of a pool have. */
async function saturate({ twin, load, forMs, signal }: TroubleContext, count: number, statement: string) {
  const begun = Promise.withResolvers<void>();
  for (let index = 0; index < count; index++)
    await load.repeat("busy session", twin.entries[0].sql, 0, async (client) => {
      await begun.promise;
      await client.query(statement);
    });
  begun.resolve();
  await sleep(forMs, undefined, { signal });
}

function withRole({ processes }: TwinHost, role: Role) {
  return processes.filter(({ spec }) => spec.role === role);
}

function on({ site }: TwinHost, ...command: string[]): void {
  runTool("ip", ["netns", "exec", site.namespace, ...command]);
}
