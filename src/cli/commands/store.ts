/** `holdfast store`: move all records to another control store, or recover a lost one. */

import { existsSync } from "node:fs";
import type { Command } from "commander";
import { describeStore, makeId, migrate, openMarkedStore, undo } from "../../adapters/adapters.ts";
import { timing } from "../../core/machine/timing.ts";
import type { Topology } from "../../core/model/topology.ts";
import { exit, reportError } from "../exit.ts";
import { absolutePath, secretsDir } from "../host-options.ts";
import { printJson } from "../output/print.ts";
import type { RecoverOptions } from "../recovery/recover.ts";
import { hostOptions } from "../setup/host.ts";
import { requireTopology } from "../topology/topology-file.ts";

interface Options {
  readonly secretsDir: string;
  readonly dryRun?: boolean;
  readonly undo?: boolean;
  readonly json?: boolean;
}

/** Deadline of one call: two attempts of 2 s each. No lease depends on it. */
const callTimeoutMs = 4000;

export function register(program: Command): void {
  const store = program
    .command("store")
    .description("manage the control store, which holds the records that all regions share");
  store
    .command("migrate")
    .description("move all records to another control store, while the agents are stopped")
    .argument("<from>", "topology file with the current control store")
    .argument("<to>", "topology file with the new control store; otherwise the same topology")
    .addOption(
      secretsDir(
        "directory with etcd-ca.pem, etcd-cert.pem, etcd-key.pem and etcd-user.json, as agents find them",
      ),
    )
    .option("--dry-run", "check both stores and print what would be moved, without writing records")
    .option(
      "--undo",
      "undo a move that was interrupted before the leases were in the new store. After that point, migrate back instead",
    )
    .option("--json", "print the outcome as JSON")
    .action(run);
  store
    .command("recover")
    .description("continue on the surviving hosts after the control store has lost its majority or its data")
    .option(
      "--confirm-off <hosts>",
      "state that these hosts, separated by commas, are powered off",
      (text, before?: readonly string[]) => [
        ...(before ?? []),
        ...text.split(",").map((name) => name.trim()),
      ],
    )
    .option(
      "--snapshot <file>",
      "take the records from this snapshot, saved by an agent or by etcdctl",
      absolutePath,
    )
    .option("--reason <text>", "why, for the audit log")
    .option("--dry-run", "print which hosts are silent and what may be lost, and change nothing")
    .addOption(hostOptions.configDir())
    .addOption(hostOptions.stateDir())
    .action(async (options: RecoverOptions) => {
      const { recoverStore } = await import("../recovery/recover.ts");
      await recoverStore(options);
    });
}

async function run(fromFile: string, toFile: string, options: Options): Promise<void> {
  const from = requireTopology(fromFile).topology;
  const to = requireTopology(toFile).topology;
  const wrong = whyNotPair(from, to);
  if (wrong) return reportError(wrong, exit.invalid);
  if (from.store.kind === "embedded" && !existsSync(from.store.path))
    return reportError(
      `${fromFile} names the control store ${from.store.path}, which does not exist here: run this on the agents' host`,
      exit.invalid,
    );
  await using places = new Places(options.secretsDir);
  const source = { name: describeStore(from.store), store: await places.open(from) };
  const isNew = to.store.kind === "embedded" && !existsSync(to.store.path);
  const place = describeStore(to.store);
  if (options.undo) {
    const store = await places.open(to).catch((error: Error) => {
      process.stderr.write(
        `${error.message}\nundoing the move without the new store, which keeps its migration marker until the next move to that store\n`,
      );
      return null;
    });
    const { kind, because } = await undo({ from: source, to: { name: place, store }, id: makeId() });
    if (options.json) printJson({ outcome: kind, because: [because] });
    if (kind === "refused") return reportError(`cannot undo the move: ${because}`, exit.refused);
    if (!options.json) process.stdout.write(`${because}\n`);
    return;
  }
  const outcome = await migrate({
    from: source,
    to: { name: place, store: options.dryRun && isNew ? null : await places.open(to) },
    members: new Map(to.dataStores.map(({ name, members }) => [name, members.map((one) => one.name)])),
    // A live agent writes at each heartbeat. After this time, other agents also consider it silent.
    quietMs: Math.max(timing(from.profile).silentMs, timing(to.profile).silentMs),
    dryRun: options.dryRun ?? false,
    id: makeId(),
    wall: Date.now,
    reportProgress: (text) => void process.stderr.write(`${text}\n`),
  });
  printOutcome(outcome, source.name, place, toFile, options.json ?? false);
}

function printOutcome(
  outcome: Awaited<ReturnType<typeof migrate>>,
  from: string,
  to: string,
  toFile: string,
  json: boolean,
): void {
  const moving = "plan" in outcome ? outcome.plan : null;
  const leases = (moving?.leases ?? []).map(({ dataStore, epoch, phase, holder }) => ({
    dataStore,
    epoch,
    phase,
    holder,
  }));
  const because = "because" in outcome ? [outcome.because].flat() : [];
  if (json)
    printJson({ outcome: outcome.kind, from, to, records: moving?.others.size ?? 0, leases, because });
  const lines = leases.map(
    ({ dataStore, epoch, phase, holder }) => `  ${dataStore}: epoch ${epoch}, ${phase}, ${holder}`,
  );
  const count = `${moving?.others.size ?? 0} records and ${leases.length} lease${leases.length === 1 ? "" : "s"}`;
  const report = (...text: readonly string[]) => {
    if (!json) process.stdout.write(`${text.join("\n")}\n`);
  };
  switch (outcome.kind) {
    case "moved":
      return report(
        `${count} moved from ${from} to ${to}`,
        ...lines,
        `next: start the agents with ${toFile}; they refuse ${from} from now on`,
      );
    case "would-move":
      return report(`${count} can be moved from ${from} to ${to}`, ...lines);
    case "moved-before":
      return report(`${because.join("")}; there is nothing left to do`);
    case "refused":
      return reportError(
        [`nothing was moved from ${from} to ${to}:`, ...because.map((one) => `  - ${one}`)].join("\n"),
        exit.refused,
      );

    default:
      return outcome satisfies never;
  }
}

function whyNotPair(from: Topology, to: Topology): string | null {
  if (from.name !== to.name)
    return `the files describe different topologies, ${from.name} and ${to.name}; a move needs two files of the same topology`;
  const [a, b] = [from.store, to.store];
  const same =
    (a.kind === "embedded" && b.kind === "embedded" && a.path === b.path) ||
    (a.kind === "etcd" && b.kind === "etcd" && a.endpoints.some((one) => b.endpoints.includes(one)));
  return same
    ? `both files name the same control store, ${describeStore(a)}: there is nothing to move`
    : null;
}

/** Control stores that are open, and closed when the command ends. */
class Places implements AsyncDisposable {
  readonly #secretsDir: string;
  readonly #open: Awaited<ReturnType<typeof openMarkedStore>>[] = [];

  constructor(secretsDir: string) {
    this.#secretsDir = secretsDir;
  }

  async open(topology: Topology) {
    const store = await openMarkedStore(topology, this.#secretsDir, callTimeoutMs);
    this.#open.push(store);
    return store;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#open.map((store) => store.close()));
  }
}
