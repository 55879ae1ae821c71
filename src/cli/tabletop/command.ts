/** `holdfast test practice --topology`: a tabletop exercise in the simulator, which contacts no host. */

import { randomInt } from "node:crypto";
import { accessSync, constants, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { createInterface } from "node:readline";
import { describeNames } from "../../core/model/primitives/describe.ts";
import { Random } from "../../core/model/primitives/random.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { userName } from "../../host/accounts.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { exit, exitWith, fail } from "../exit.ts";
import { paintFor } from "../output/paint.ts";
import { requireTopology } from "../topology/topology-file.ts";
import { debriefText, reportOf } from "./debrief.ts";
import { Exercise } from "./exercise.ts";
import { outagesOf } from "./outages.ts";
import { play, type Terminal } from "./tabletop.ts";
import { etcdHostsOf, TabletopWorld } from "./world.ts";

export interface TabletopOptions {
  readonly topology: string;
  readonly dataStore?: string;
  readonly seed?: string;
  readonly json?: string;
}

export async function runTabletop(chosen: string | undefined, options: TabletopOptions): Promise<void> {
  if (options.topology === "-")
    fail("standard input is needed for your decisions: name a topology file", exit.usage);
  const seed = options.seed === undefined ? randomInt(1, 1_000_000) : Number(options.seed);
  if (!/^\d{1,9}$/.test(options.seed ?? "1"))
    fail("--seed must be a whole number of at most nine digits", exit.usage);
  const { topology } = requireTopology(options.topology);
  if (topology.mode === "observe")
    fail(
      'in mode observe, agents start no primary: practise on a copy of the file with "mode: approve"',
      exit.invalid,
    );
  if (topology.edges.length === 0)
    fail("the simulated clients write through edges, and the topology has no Edge", exit.invalid);
  const dataStore = dataStoreOf(topology, options.dataStore);
  const outages = outagesOf(topology, dataStore);
  const outage =
    chosen === undefined
      ? new Random(seed, "outage").pick(outages)
      : outages.find(({ name }) => name === chosen);
  if (!outage)
    fail(
      `this topology has no outage "${chosen}": choose one of ${outages.map(({ name }) => name).join(", ")}`,
      exit.usage,
    );
  const at = Date.now();
  const file = options.json ?? `tabletop-${new Date(at).toISOString().slice(0, 19).replaceAll(":", "")}.json`;
  requireWritable(file);

  const exercise = new Exercise(new TabletopWorld(topology, dataStore, seed), outage);
  if (!exercise.begin()) {
    const why = exercise.world.kernel.violation?.text ?? exercise.status()?.servedBy ?? "no agent runs";
    fail(
      `the simulated system did not become healthy: ${why}. "holdfast config check" shows what the topology lacks`,
      exit.failed,
    );
  }
  const terminal = openTerminal();
  terminal.print(introduction(topology, dataStore, seed));
  const conduct = await play(exercise, terminal).finally(terminal.close);
  const report = reportOf(exercise, conduct, { by: userName(), at, seed });
  terminal.print(debriefText(report));
  writeOutputFile(file, `${JSON.stringify(report, null, 2)}\n`);
  terminal.print(`\nTo file this as a simulated drill: holdfast test drill record ${shellWord(file)}`);
  if (terminal.isInterrupted()) exitWith(exit.interrupted);
  else if (report.problems.length > 0) exitWith(exit.failed);
  else exitWith(report.objectivesMet ? exit.ok : exit.objectivesNotMet);
}

function dataStoreOf({ dataStores }: Topology, name: string | undefined): DataStore {
  const playable = dataStores.filter(
    ({ shared, members }) => !shared && members.some((one) => one.promotable),
  );
  if (playable.length === 0)
    fail(
      "a tabletop needs a data store with one primary: the simulator has no active-active replication",
      exit.invalid,
    );
  return (
    playable.find((one) => one.name === (name ?? one.name)) ??
    fail(
      `there is no such data store with one primary: choose one of ${playable.map((one) => one.name).join(", ")}`,
      exit.usage,
    )
  );
}

/** Checked before the exercise, so that its result is not lost. */
function requireWritable(file: string): void {
  if (!isWritable(file))
    fail(`cannot write the result to ${file}: name another file with --json`, exit.invalid);
}

function isWritable(file: string): boolean {
  try {
    const existing = statSync(file, { throwIfNoEntry: false });
    accessSync(existing ? file : dirname(resolve(file)), constants.W_OK);
    return !existing?.isDirectory();
  } catch {
    return false;
  }
}

function introduction(topology: Topology, dataStore: DataStore, seed: number): string {
  const others = topology.dataStores
    .filter((one) => one !== dataStore && !one.shared)
    .map(({ name }) => name);
  return [
    `You are on call for ${dataStore.name} of ${topology.name}, in mode ${topology.mode}. Something is about to fail.`,
    `This is a simulation (seed ${seed}), and contacts no host. The time that you take to decide counts.`,
    topology.store.kind === "etcd"
      ? `It places etcd on ${etcdHostsOf(topology).join(", ")}.`
      : "It assumes that the embedded control store survives the loss of any region.",
    ...(others.length === 0 ? [] : [`It leaves out ${describeNames(others)}: choose with --data-store.`]),
  ].join("\n");
}

function openTerminal(): Terminal & { close(): void; isInterrupted(): boolean } {
  const { stdin, stdout } = process;
  const input = createInterface({ input: stdin, terminal: false });
  const lines = input[Symbol.asyncIterator]();
  let isInterrupted = false;
  const interrupt = () => {
    isInterrupted = true;
    input.close();
  };
  process.once("SIGINT", interrupt);
  return {
    paint: paintFor(stdout),
    print: (text) => void stdout.write(`${text}\n`),
    async ask(prompt) {
      stdout.write(prompt);
      const askedAt = performance.now();
      const { done, value: line } = await lines.next();
      if (done || !stdin.isTTY) stdout.write(`${line ?? ""}\n`);
      // Decisions from a file take no time, so that a seed repeats the exercise exactly.
      return done ? null : { line, tookMs: stdin.isTTY ? performance.now() - askedAt : 0 };
    },
    close() {
      process.off("SIGINT", interrupt);
      input.close();
    },
    isInterrupted: () => isInterrupted,
  };
}
