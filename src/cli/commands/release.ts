/** `holdfast release`: return an adopted cluster to the service that ran it before. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Command, Option } from "commander";
import {
  adoptionOf,
  FencerClient,
  openMarkedStore,
  prepareRelease,
  releaseCluster,
  removeAdoptionMarker,
  systemClock,
} from "../../adapters/adapters.ts";
import { releaseLease } from "../../agent/store/release-lease.ts";
import { fencerSocket } from "../../agent/units.ts";
import type { Member } from "../../core/model/topology.ts";
import { userName } from "../../host/accounts.ts";
import { exit, reportError } from "../exit.ts";
import { requireStore, secretsDir, stateDir } from "../host-options.ts";
import { printResult } from "../output/print.ts";
import { topologyForCommand } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options {
  readonly topology: string;
  readonly secretsDir: string;
  readonly stateDir: string;
  readonly pgUser?: string;
  readonly json?: boolean;
}

const callTimeoutMs = 4000;

export function register(program: Command): void {
  program
    .command("release")
    .description("return an adopted cluster to the service that ran it before")
    .argument("<data-store>", "data store whose primary is the cluster")
    .addOption(new Option("--topology <file>", "topology file").env("HOLDFAST_TOPOLOGY").default(defaultFile))
    .addOption(secretsDir("directory with etcd's certificates and user"))
    .addOption(stateDir("the fencer's state directory, with its socket"))
    .option(
      "--pg-user <name>",
      "user that PostgreSQL runs as, if you are root; default: the same as for agents",
    )
    .option("--json", "print the result as JSON")
    .action(run);
}

async function run(dataStore: string, options: Options): Promise<void> {
  const { topology } = topologyForCommand(options.topology);
  const store = requireStore(topology, dataStore, options.topology);
  const member = store.members.find((one) => adoptionOf(one) !== null);
  if (!member) return reportError(`no cluster of this host was adopted for ${store.name}`, exit.refused);
  if (await removeAdoptionMarker(member, options.pgUser))
    return printResult(
      options,
      { member: member.name, phase: "none" },
      `the adoption of ${member.name} is cancelled: the cluster keeps running as it is`,
    );
  const phase = adoptionOf(member)?.phase;
  if (phase !== "releasing" && phase !== "released") {
    await prepareRelease(member, options.pgUser);
    const records = await openMarkedStore(topology, options.secretsDir, callTimeoutMs);
    try {
      const refusal = await releaseLease(
        { store: records, clock: systemClock },
        store,
        member.name,
        userName(),
      );
      if (refusal !== "") return reportError(refusal, exit.refused);
    } finally {
      await records.close();
    }
  }
  const { port, unit, major, name } = await releaseCluster(
    member,
    () => letLive(member, options),
    options.pgUser,
  );
  const service = unit || (name === "" ? "PostgreSQL" : `cluster ${major} ${name}`);
  printResult(
    options,
    { member: member.name, phase: "released", port, service },
    `${service} runs again on port ${port}, as before its adoption: connect clients to that port. "holdfast adopt ${store.name}" adopts it again. If you do not want that, remove ${store.name} from holdfast.yaml, and its standbys in other regions`,
  );
}

/** Disarms the fencer. While it is armed or has fired, it kills any server that runs without a lease. */
async function letLive(member: Member, { stateDir }: Options): Promise<void> {
  const fencer = new FencerClient({ socketPath: fencerSocket({ stateDir }, member.name) });
  try {
    // The fencer refuses while it is killing a server.
    for (let tries = 0; tries < disarmsMax; tries++) {
      const { epoch } = await fencer.state(responseTimeoutMs);
      if (await fencer.disarm({ epoch })) return;
      await sleep(disarmEveryMs);
    }
  } catch {
    if (!hasReportedFencer)
      process.stderr.write(
        `no fencer answers in ${stateDir}: if one guards ${member.name}, it will kill the released cluster: disable it (systemctl disable --now holdfast-fencer)\n`,
      );
    hasReportedFencer = true;
  } finally {
    await fencer.close();
  }
}

let hasReportedFencer = false;

const responseTimeoutMs = 500;
const disarmEveryMs = 100;
const disarmsMax = 50;
