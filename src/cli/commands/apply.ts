/** `holdfast apply`: roll out a topology to all regions, one after the other, while they run. */

import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { type Command, Option } from "commander";
import { membersOnlyIn } from "../../agent/process/local-etcd-member.ts";
import { compileFor, compileRunning } from "../../agent/process/stored-topology.ts";
import type { HoldfastError } from "../../core/model/error-code.ts";
import { describeOperation } from "../../core/model/operations/operation.ts";
import { blockerOf, wholeInstallation } from "../../core/model/operations/overlaps.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import type { RolloutView, TopologyView } from "../../core/model/rollout.ts";
import type { Topology } from "../../core/model/topology.ts";
import { baseOf } from "../../features/rollout/base.ts";
import { fieldsOutsideDigest, variantOf } from "../../features/rollout/decisions/outside-digest.ts";
import { userName } from "../../host/accounts.ts";
import { poll } from "../../host/poll.ts";
import {
  agentCommand,
  type Connection,
  type ConnectOptions,
  connect,
  connectBy,
  nullWhilePending,
} from "../connect.ts";
import { exit, fail, reportError } from "../exit.ts";
import { promptUser } from "../input/prompt.ts";
import { parseSpan } from "../input/span.ts";
import { onInterrupt, withQueueOption } from "../operations.ts";
import { paintFor } from "../output/paint.ts";
import { printJson } from "../output/print.ts";
import { describePlan, planOf } from "../plan.ts";
import { createTicket, queuedText, queuePollMs, shouldWaitWithoutFlag, type Ticket } from "../queue.ts";
import { parseEpoch } from "../request.ts";
import { canAsk, parseRpo, parseZones } from "../setup/questions.ts";
import { type LayoutOptions, nextLayoutStep } from "../topology/layout-change.ts";
import { appliedText, isStale, withBase } from "../topology/topology-base.ts";
import { defaultFile, fileFor, hostFile, printWarnings, requireTopology } from "../topology/topology-file.ts";
import { fetchUnmetRequirements } from "../unmet-requirements.ts";

interface Options extends ConnectOptions, LayoutOptions {
  readonly layout?: "zones";
  readonly confirm?: boolean;
  readonly takeBack?: boolean;
  readonly number?: number;
  readonly confirmWithin?: number;
  readonly dryRun?: boolean;
  readonly print?: boolean;
  readonly yes?: boolean;
  readonly wait: boolean;
  readonly reason?: string;
}

/** Long enough to check a service. Without a terminal, there is no operator to confirm. */
const confirmWithinMs = 600_000;

export function register(program: Command): void {
  const command = agentCommand(program, "apply")
    .description("roll a topology out to all regions, one after the other, while they run")
    .argument("[file]", `topology file, or "-" for standard input (default: ${defaultFile})`)
    .option("--print", "print the running topology, so that you can edit and apply it")
    .addOption(
      new Option("--layout <layout>", "instead of a file: move the running topology to this layout")
        .choices(["zones"])
        .conflicts(["print", "confirm", "takeBack"]),
    )
    .option(
      "--region <name=addresses>",
      "with --layout: the primary's region, the address of its host, and one new host per zone, with commas between them",
      parseZones,
    )
    .option(
      "--rpo <duration>",
      "with --layout: the most that the loss of the primary's region may lose; default: 5s",
      parseRpo,
    )
    .option("--dry-run", "show the plan, and change nothing")
    .option(
      "--yes",
      "do not ask for confirmation. The command asks only if standard input and standard error are a terminal",
    )
    .option(
      "--confirm-within <duration>",
      "roll back unless confirmed within this time after the last region has applied the topology (default: 10m on a terminal, else no confirmation)",
      parseSpan,
    )
    .option("--confirm", "confirm your topology that is being rolled out")
    .option("--take-back", "roll back your topology that is being rolled out")
    .option(
      "--number <n>",
      "with --confirm or --take-back: act on topology n, even if another user has applied it",
      parseEpoch,
    )
    .option("--reason <text>", "reason, recorded with the topology")
    .option("--no-wait", "do not wait until all regions run the new topology")
    .option(
      "--json",
      "print the outcome as JSON, always one object; with --dry-run the plan. The command then asks no questions",
    );
  withQueueOption(command).action(async (file: string | undefined, options: Options) => {
    if (options.confirm && options.takeBack)
      return reportError("give either --confirm or --take-back", exit.usage);
    if (options.number !== undefined && !options.confirm && !options.takeBack)
      return reportError("--number needs --confirm or --take-back", exit.usage);
    if (options.layout ? file !== undefined : (options.region ?? options.rpo) !== undefined)
      return reportError("give either a file, or --layout with its --region and --rpo", exit.usage);
    if (options.layout) return await applyLayout(options);
    if (options.print) return await print(options);
    const isDecision = options.confirm || options.takeBack;
    if (isDecision && file !== undefined)
      return reportError(
        "--confirm and --take-back apply to the topology that is being rolled out: omit the file",
        exit.usage,
      );
    await (isDecision ? confirmOrRollBack(options) : apply(file ?? defaultFile, options));
  });
}

async function print(options: Options): Promise<void> {
  const connection = connect(options);
  const { text } = await connection.ask((client) => client.topology());
  const topology = compileFor(fileFor(options.topology ?? defaultFile), text);
  process.stdout.write(typeof topology === "string" ? text : withBase(text, baseOf(topology)));
}

async function confirmOrRollBack(options: Options): Promise<void> {
  const connection = connect(options);
  const { rollout } = await connection.ask((client) => client.topology());
  if (rollout === null || rollout.ended !== null)
    return reportError(
      `no topology is being rolled out${rollout ? `: ${lastSentence(rollout)}` : ""}`,
      exit.refused,
    );
  const act = options.confirm ? "confirm" : "take-back";
  const body = {
    act,
    number: options.number ?? rollout.number,
    by: userName(),
    why: options.reason ?? "",
  } as const;
  await connection.ask(async (client) => {
    // Agents before 0.9.0 list no operations, know no owners, and would refuse the field.
    const isNamed = options.number !== undefined && (await client.status()).operations !== undefined;
    return client.changeTopology({ ...body, ...(isNamed && { isNamed }) });
  });
  await follow(connection, rollout.number, options, options.takeBack === true);
}

async function applyLayout(options: Options): Promise<void> {
  const file = fileFor(options.topology ?? defaultFile);
  const connection = connect(options);
  const { text, digest } = await connection.ask((client) => client.topology());
  const { dataStores } = await connection.ask((client) => client.status());
  const { topology } = requireTopology(file, { text });
  const step = nextLayoutStep(text, topology, dataStores, options);
  if (step.notice) process.stderr.write(`${step.notice}\n\n`);
  await apply(file, options, { text: step.text, after: digest });
}

/** `edited` replaces the file's content, and was derived from the topology with the digest `after`. */
async function apply(
  file: string,
  options: Options,
  edited?: { readonly text: string; readonly after: string },
): Promise<void> {
  const loaded = requireTopology(file, { ...options, isStrict: true, text: edited?.text });
  if (!options.json) printWarnings(loaded);
  // A plan is made after the wait, so the request itself must not wait.
  const unqueued = { ...options, queues: false };
  const connection = edited ? connect(unqueued) : connectBy(file, unqueued);
  await using ticket = createTicket(connection.ask);
  for (;;) {
    try {
      if (!options.dryRun && !(await awaitTurn(connection, ticket, loaded.topology, options))) return;
      return await applyOnce(connection, ticket, file, loaded, options, edited);
    } catch (error) {
      if (!options.queues || (error as HoldfastError).code !== "HOLDFAST_REQUEST_CONFLICT") throw error;
      // Another operation may have begun since the wait.
      const { operations } = await connection.ask((client) => client.status());
      if (!blockerOf(wholeInstallation("rollout"), operations)) throw error;
    }
  }
}

async function applyOnce(
  connection: Connection,
  ticket: Ticket,
  file: string,
  loaded: ReturnType<typeof requireTopology>,
  options: Options,
  edited?: { readonly after: string },
): Promise<void> {
  const responses = await connection.askEach((client) => client.topology());
  const views = responses.flatMap(({ answer }) => answer ?? []);
  const running = await connection.ask((client) => client.topology());
  const status = await connection.ask((client) => client.status());
  const before = compileRunning(file, running);
  if (typeof before === "string")
    return reportError(
      `the topology that ${running.region} runs cannot be read on this host: ${before}`,
      exit.invalid,
    );
  const unmet = await fetchUnmetRequirements(connection, loaded.text);
  const plan = planOf(before, loaded.topology, status, unmet);
  const others = views.filter(({ digest }) => digest !== running.digest && digest !== loaded.topology.digest);
  const report = (text: string) => {
    if (!options.json) process.stdout.write(`${text}\n`);
  };
  if (options.json && options.dryRun) process.stdout.write(`${JSON.stringify(plan, null, 2)}\n`);
  const keepsOtherFields = isDeepStrictEqual(
    fieldsOutsideDigest(before),
    fieldsOutsideDigest(loaded.topology),
  );
  if (keepsOtherFields && [running, ...views].every(({ digest }) => digest === loaded.topology.digest)) {
    // Until its rollout has ended, the topology can still be rolled back.
    const { rollout } = running;
    if (
      rollout?.number === running.number &&
      rollout.ended?.how !== "kept" &&
      options.wait &&
      !options.dryRun
    )
      return await follow(connection, rollout.number, options, false);
    const silent = responses
      .filter(({ answer, region }) => answer === null && region !== running.region)
      .map(({ region }) => region);
    if (options.json && !options.dryRun) printJson(running.rollout);
    return report(
      silent.length === 0
        ? "Every region runs this topology already."
        : `Every region that answers runs this topology already, and ${silent.join(", ")} applies it when it is back.`,
    );
  }
  report(describePlan(plan, paintFor(process.stdout), loaded.text));
  for (const { region } of others)
    report(
      `\n${region} runs a different topology than ${running.region}: see "holdfast config diff ${shellWord(file)} --running"`,
    );
  const current = { text: running.text, base: baseOf(before) };
  if (!edited && isStale(loaded.text, current, connection.origin)) {
    const { number, by, why } = running.rollout ?? {};
    const author =
      number === running.number ? `: ${by} has applied topology ${number}${why && ` ("${why}")`}` : "";
    return reportError(
      `\nthe topology has changed since ${file} was printed${author}. The file would undo that, so nothing was changed. Print the topology again and repeat your edit; or, if you want every change of the plan, remove the line "# holdfast base"`,
      exit.refused,
    );
  }
  if (plan.refused.length > 0) return reportError("\nnothing was changed", exit.refused);
  if (options.dryRun) return;
  // Prompt even if the plan is written to a file or a pager.
  const isInteractive = canAsk() && file !== "-" && !options.json;
  if (isInteractive && !options.yes) {
    const input = await promptUser("\nApply it? [y/N] ");
    if (!isYes(input))
      return reportError("nothing was changed", input === null ? exit.interrupted : exit.refused);
  }
  const shouldPrompt = isInteractive && options.wait;
  const view = await connection.ask((client) =>
    client.changeTopology({
      act: "apply",
      text: appliedText(loaded.text, current, connection.origin),
      after: edited?.after ?? running.digest,
      confirmWithinMs: options.confirmWithin ?? (shouldPrompt ? confirmWithinMs : 0),
      by: userName(),
      why: options.reason ?? "",
    }),
  );
  await ticket.leave();
  const number = view.rollout?.number ?? 0;
  report(
    `\nTopology ${number} is being rolled out; Ctrl-C does not stop it, "holdfast config apply --take-back" does`,
  );
  if (!options.wait) return options.json ? printJson(view.rollout) : undefined;
  await follow(connection, number, options, false, shouldPrompt);
  if (membersOnlyIn(before, loaded.topology).length === 0) return;
  const { rollout } = (await nullWhilePending(connection.ask((client) => client.topology()))) ?? {};
  if (rollout?.ended?.how !== "kept") return;
  const { awaitEtcdDepartures } = await import("../setup/etcd-departures.ts");
  await awaitEtcdDepartures(before, loaded.topology, dirname(options.topology ?? hostFile));
}

/**
 * Waits for another operation with --wait, before the plan is made. Resolves with false if nothing is left to do: the
 * command was refused, or has followed the open rollout of the same topology.
 */
async function awaitTurn(
  connection: Connection,
  ticket: Ticket,
  topology: Topology,
  options: Options,
): Promise<boolean> {
  const since = performance.now();
  for (let told = ""; ; await sleep(queuePollMs)) {
    const place = options.queues ? await ticket.place(wholeInstallation("rollout")) : null;
    const { operations, saidAt = Date.now() } = await connection.ask((client) => client.status());
    const blocker = blockerOf(wholeInstallation("rollout"), operations);
    if (!blocker && place && (0 < place.ahead || place.blocker !== null)) continue;
    if (!blocker) return true;
    const { rollout } = await connection.ask((client) => client.topology());
    // Another user's trial may be rolled back, so it is not what this command asks for.
    const isSame =
      rollout?.ended === null &&
      rollout.digest === topology.digest &&
      rollout.variant === variantOf(fieldsOutsideDigest(topology)) &&
      (rollout.confirmWithinMs === 0 ||
        options.confirmWithin !== undefined ||
        blocker.owner === "" ||
        canAsk() ||
        blocker.owner === connection.origin);
    if (isSame) {
      if (!options.json)
        process.stdout.write(
          `Topology ${rollout.number} of ${rollout.by} is the same, and is being rolled out\n`,
        );
      if (options.wait) await follow(connection, rollout.number, options, false);
      else if (options.json) printJson(rollout);
      return false;
    }
    if (!options.queues && !shouldWaitWithoutFlag(blocker, performance.now() - since))
      fail(
        `another operation is in progress: ${describeOperation(blocker, saidAt)}. Nothing was changed; to wait for it, add --wait`,
        exit.refused,
      );
    if (told !== blocker.id) process.stderr.write(queuedText(blocker));
    told = blocker.id;
  }
}

/** Prints each step until the rollout finishes. With `wantsRollback`, a rollback counts as success. */
async function follow(
  connection: Connection,
  number: number,
  options: Options,
  wantsRollback: boolean,
  shouldPrompt = false,
): Promise<void> {
  const report = (text: string) => {
    if (!options.json) process.stdout.write(`${text}\n`);
  };
  // An operator who confirms or rolls back needs only the result.
  let reached = options.confirm || wantsRollback ? Number.POSITIVE_INFINITY : 0;
  let lastSeenAt = Date.now();
  using _ = onInterrupt(
    wantsRollback
      ? `the agents continue the rollback of topology ${number}`
      : `the agents continue the rollout of topology ${number}. To stop it: holdfast config apply --take-back --number ${number}`,
  );
  for (;;) {
    const view: TopologyView | null = await nullWhilePending(connection.ask((client) => client.topology()));
    const rollout = view?.rollout?.number === number ? view.rollout : null;
    if (rollout !== null) lastSeenAt = Date.now();
    else if (silentMaxMs < Date.now() - lastSeenAt)
      return reportError(
        `no agent reports the outcome of topology ${number}: see "holdfast status"`,
        exit.unknown,
      );
    if (rollout !== null && rollout.ended === null && reached < rollout.reached) {
      reached = rollout.reached;
      report(`${rollout.regions[reached - 1]} is applying it (${reached} of ${rollout.regions.length})`);
    }
    if (rollout?.ended) {
      if (options.json) printJson(rollout);
      const isDone = (rollout.ended.how === "taken-back") === wantsRollback;
      if (isDone && wantsRollback && !(await poll(200, silentMaxMs, () => isRolledBack(connection, number))))
        return reportError(
          `the rollback is recorded, but an agent may still run topology ${number}: see "holdfast status"`,
          exit.unknown,
        );
      if (rollout.ended.how === "kept" && rollout.confirmWithinMs === 0) await printRefusals(connection);
      return isDone ? report(lastSentence(rollout)) : reportError(lastSentence(rollout), exit.failed);
    }
    if (rollout && awaitsOperator(rollout) && options.confirm !== true) {
      const left = describeSpan(rollout.confirmWithinMs);
      await printRefusals(connection);
      if (options.json) return printJson(rollout);
      if (!shouldPrompt)
        return report(
          `Every region that answers has topology ${number}. Confirm it within ${left}, or it is rolled back: holdfast config apply --confirm`,
        );
      const keeps = await promptToKeep(left);
      if (keeps === null)
        return reportError(
          `Topology ${number} is rolled back within ${left}, unless you run: holdfast config apply --confirm`,
          exit.interrupted,
        );
      const body = { act: keeps ? "confirm" : "take-back", number, by: userName(), why: "" } as const;
      await connection.ask((client) => client.changeTopology(body));
      return follow(connection, number, { ...options, confirm: true }, !keeps);
    }
    await sleep(200);
  }
}

const silentMaxMs = 30_000;

async function isRolledBack(connection: Connection, number: number): Promise<boolean> {
  const responses = (await nullWhilePending(connection.askEach((client) => client.topology()))) ?? [];
  const running = responses.flatMap(({ answer }) => answer?.number ?? []);
  return running.length > 0 && !running.includes(number);
}

/** Prints what a member could not apply and runs without, such as an extension that its host lacks. */
async function printRefusals(connection: Connection): Promise<void> {
  const status = await nullWhilePending(connection.ask((client) => client.status()));
  for (const { refused } of status?.dataStores.flatMap(({ members }) => members) ?? [])
    if (refused) process.stderr.write(`warning: ${refused}\n`);
}

/** Whether every region has run the topology for long enough, and an operator must now confirm it. */
function awaitsOperator({ reached, regions, confirmWithinMs, confirmedBy, isWell }: RolloutView): boolean {
  return reached === regions.length && isWell && 0 < confirmWithinMs && confirmedBy === "";
}

function lastSentence({ number, ended }: RolloutView): string {
  const how =
    ended?.how === "kept" ? "is in force" : ended?.how === "taken-back" ? "was rolled back" : "has ended";
  return `Topology ${number} ${how}: ${ended?.because}`;
}

const isYes = (input: string | null) => /^y(es)?$/i.test(input ?? "");

/**
 * Asks again after invalid input, so that a typo cannot roll back a topology. Returns null if the operator
 * quits the prompt.
 */
async function promptToKeep(left: string): Promise<boolean | null> {
  for (;;) {
    const input = await promptUser(
      `Agents, members and endpoints work as before. Keep it? Without an answer it is rolled back in ${left}. [y/n] `,
    );
    if (input === null) return null;
    if (isYes(input)) return true;
    if (/^no?$/i.test(input)) return false;
  }
}
