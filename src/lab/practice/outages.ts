/** Practice scenarios from real regional outages: their symptoms, the parties to call, and the root cause. */
import { readFileSync, writeFileSync } from "node:fs";
import { signalTo } from "../../host/signal.ts";
import { inject } from "../faults.ts";
import type { World } from "../world.ts";
import type { PracticeDns } from "./dns-server.ts";

export interface PracticeParts {
  readonly world: World;
  readonly names: PracticeDns;
  /** Replaces the current clients with new ones. */
  readonly renewCustomers: () => Promise<void>;
  /** Regions, that of the primary first. */
  readonly regions: readonly string[];
  readonly signal: AbortSignal;
}

/** The list is the same for every outage, so that it gives no hint. */
export const contacts = ["the company that runs our DNS", "the data centres", "the deployment team"] as const;

export interface Outage {
  /** The name of the equivalent lab scenario. */
  readonly scenario: string;
  /** The first report that the operator receives. It does not name the cause. */
  readonly symptoms: string;
  /** What each of `callable` says. */
  readonly says: readonly [string, string, string];
  /** Injects the fault. Resolves with the fix that calling each party triggers, or null for none. */
  begin(parts: PracticeParts): Promise<readonly ((() => Promise<void>) | null)[]>;
  readonly cause: string;
  readonly lesson: string;
}

const neighbourHangMs = 60_000;

export const outages: readonly Outage[] = [
  {
    scenario: "names-empty",
    symptoms: "Support: new customers say that the shop does not exist. Orders have dropped to zero.",
    says: [
      "An old job of ours has removed your DNS records. We are restoring them now.",
      "Every server runs. It is very quiet here.",
      "Nothing was changed since yesterday.",
    ],
    async begin({ names, renewCustomers }) {
      names.isEmpty = true;
      await renewCustomers();
      const fix = async () => {
        names.isEmpty = false;
      };
      return [fix, null, null];
    },
    cause:
      "The shop's DNS name had no addresses, while every server was up. AWS lost a database's DNS records this way on 20 October 2025.",
    lesson:
      "If all regions are healthy and get no requests, the problem is in front of them, and a failover does not help. Query a DNS server, then call its operator.",
  },
  {
    scenario: "region-lost-neighbour-doubtful",
    symptoms: "Support: customers can look at the shop, but cannot order.",
    says: [
      "Your DNS records are unchanged.",
      "The first data centre: a fire, nothing will run here for days. Its neighbour: our storage hangs, and should be back within a minute.",
      "Nothing was changed since yesterday.",
    ],
    async begin({ world, regions: [lost = "", neighbour = ""] }) {
      const pids = world.postgresOf(neighbour);
      for (const pid of pids) signalTo(pid, "SIGSTOP");
      // If the session finishes earlier, it kills these processes anyway.
      setTimeout(() => {
        for (const pid of pids) signalTo(pid, "SIGCONT");
      }, neighbourHangMs).unref();
      // The region never recovers.
      await inject(world, "region-kill", lost, 0);
      return [null, null, null];
    },
    cause:
      "The region of the primary was gone for good, and the storage of the next one hung for a minute. Two regions of one provider were hit on the same day, 1 March 2026.",
    lesson:
      "A standby that may have the latest writes is worth a minute of waiting: accept a loss only when no member can come back. Approve the failover early, and it happens as soon as it is safe.",
  },
  {
    scenario: "topology-poisoned",
    symptoms: "Monitoring: the shop answers with errors, in all regions, since the same second.",
    says: [
      "Your DNS records are unchanged.",
      "Every server runs.",
      "A new holdfast.yaml went to all hosts at once, just before the errors began. I am restoring the old one now.",
    ],
    async begin({ world, signal }) {
      const { topologyFile } = world.layout;
      const before = readFileSync(topologyFile, "utf8");
      const deploy = async (text: string) => {
        writeFileSync(topologyFile, text);
        const agents = world.processes().filter(({ spec }) => spec.role === "agent");
        for (const agent of agents) agent.kill("SIGTERM", true);
        await Promise.all(agents.map((agent) => agent.ready(signal)));
      };
      writeFileSync(`${topologyFile}.yesterday`, before);
      const ports = new Set(world.layout.regions.map(({ ports }) => String(ports.service)));
      // Valid, and wrong: nothing listens there.
      let closed = 0;
      await deploy(
        before.replace(/(http:\/\/[^\s"]+:)(\d+)/g, (url, host, port) =>
          ports.has(port) ? `${host}${++closed}` : url,
        ),
      );
      return [null, null, () => deploy(before)];
    },
    cause:
      'A topology that was valid but wrong reached all hosts at the same time, bypassing "holdfast config apply". Google Cloud crashed this way in all regions on 12 June 2025.',
    lesson:
      'If all regions fail in the same second, something was changed everywhere, and no failover helps. Roll the last change back. "holdfast config apply" would have tried it in one region, and rolled it back automatically.',
  },
];
