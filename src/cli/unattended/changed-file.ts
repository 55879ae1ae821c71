/** The topology file of `holdfast install` on a host that runs: whether it has changed, and its rollout (INSTALL-5). */
import { rmSync } from "node:fs";
import { compileRunning } from "../../agent/process/stored-topology.ts";
import type { Topology } from "../../core/model/topology.ts";
import { decideApply, installerPrefix, isOutdated } from "../../features/installation/apply.ts";
import { baseOf } from "../../features/rollout/base.ts";
import { fieldsOutsideDigest, variantOf } from "../../features/rollout/decisions/outside-digest.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { isWitness } from "../../host/witness-secrets.ts";
import { type Connection, connect } from "../connect.ts";
import { exit } from "../exit.ts";
import { paintFor } from "../output/paint.ts";
import { describePlan, planOf } from "../plan.ts";
import { awaitEtcdDepartures } from "../setup/etcd-departures.ts";
import { filesIn } from "../setup/host.ts";
import { printStep } from "../setup/print-step.ts";
import { withoutBase } from "../topology/topology-base.ts";
import { requireTopology } from "../topology/topology-file.ts";
import { fetchUnmetRequirements } from "../unmet-requirements.ts";
import type { InstallInput } from "./input.ts";
import { type Awaited, InstallStop, refuse } from "./waiting.ts";

/** A host that an earlier release or `init` has set up has no record, so every file is a changed one. */
export function hasFileChanged(input: InstallInput): boolean {
  return recordedBase(input) !== baseOf(input.topology);
}

function recordedBase({ given }: InstallInput): string {
  return readTextIfAny(filesIn(given.configDir).converged)?.trim() ?? "";
}

/** The record is in the configuration directory, which a recreated host never keeps. */
export function recordFile(input: InstallInput): void {
  if (hasFileChanged(input))
    replaceFile(filesIn(input.given.configDir).converged, `${baseOf(input.topology)}\n`, 0o644);
}

/** A rollout outlives a run that is interrupted or stops waiting, so the earlier file is then a changed one too. */
function forgetEarlierFile({ given }: InstallInput): void {
  rmSync(filesIn(given.configDir).converged, { force: true });
}

/** What the file would change. Refuses a file that `holdfast config apply` would refuse. */
export async function planFor(input: InstallInput, running: Topology, connection = connectionOf(input)) {
  const { topology: file } = filesIn(input.given.configDir);
  requireTopology(file, { isStrict: true, text: input.text });
  const status = await connection.ask((client) => client.status());
  const whole = planOf(running, input.topology, status, await fetchUnmetRequirements(connection, input.text));
  // The same command adds a new host, and starts new processes.
  const byHand = whole.byHand.filter(
    ({ command }) => !/^(holdfast (invite|join)|systemctl enable)/.test(command),
  );
  const plan = { ...whole, byHand };
  const text = describePlan(plan, paintFor(process.stderr), input.text);
  if (plan.refused.length > 0) refuse(text, "topology-refused");
  return { ...plan, text };
}

function connectionOf({ given }: InstallInput): Connection {
  const { topology, token } = filesIn(given.configDir);
  return connect({ topology, tokenFile: token }, "host");
}

/** Returns the function that takes the next step of a rollout. That resolves with null once this host runs the file. */
export function rolloutOf(
  input: InstallInput,
  connectTo = connectionOf,
): (own: Topology) => Promise<Awaited | null> {
  const { given, topology, secrets } = input;
  let endedBefore: number | undefined;
  let followed = 0;
  let replaced: Topology | null = null;
  return async (own) => {
    const connection = connectTo(input);
    const view = await connection.ask((client) => client.topology());
    const { rollout: last, digest } = view;
    const variant = variantOf(fieldsOutsideDigest(topology));
    const rollout = last && {
      ...last,
      isSame: last.digest === topology.digest && (last.variant ?? variant) === variant,
    };
    endedBefore ??= rollout?.ended ? rollout.number : 0;
    if (rollout?.isSame && rollout.ended === null) followed = rollout.number;
    if (rollout?.isSame) forgetEarlierFile(input);
    const isRunning = baseOf(own) === baseOf(topology);
    const decision = decideApply({
      isRunning,
      rollout,
      endedBefore,
      followed,
    });
    if (decision.kind === "fail") throw new InstallStop("rolled-back", decision.because, exit.failed);
    if (decision.kind === "wait") return { code: "rollout", because: decision.because };
    if (decision.kind === "converged") {
      if (replaced) await awaitEtcdDepartures(replaced, topology, given.configDir);
      recordFile(input);
      return null;
    }
    const running = compileRunning(filesIn(given.configDir).topology, view);
    if (typeof running === "string")
      refuse(`the running topology cannot be read: ${running}`, "topology-refused");
    const plan = await planFor(input, running, connection);
    if (last && isOutdated(last, baseOf(topology), recordedBase(input)))
      refuse(
        `this host has missed a run: the file was in force before, and ${last.by} has changed the topology since. Applying it would undo that:\n${plan.text}\nUpdate the file from "holdfast config apply --print". To undo the change, run "holdfast config apply FILE"`,
        "topology-refused",
      );
    if (isWitness(own, secrets.host))
      return {
        code: "rollout",
        because: "a witness applies no topology: run this command on a database host too",
      };
    forgetEarlierFile(input);
    const body = { text: withoutBase(input.text), after: digest, confirmWithinMs: 0 };
    const { rollout: begun } = await connection.ask((client) =>
      client.changeTopology({
        act: "apply",
        ...body,
        by: `${installerPrefix}${secrets.host}`,
        why: "its file has changed",
      }),
    );
    replaced = running;
    followed = begun?.number ?? 0;
    process.stderr.write(`${plan.text}\n`);
    printStep("started", `the rollout of topology ${followed}`);
    for (const { region, command, because } of plan.byHand)
      printStep("next", `on ${region}: ${command} (${because})`);
    return { code: "rollout", because: `topology ${followed} is being rolled out` };
  };
}
