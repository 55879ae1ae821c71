/**
 * Sends an operator's request to the agents and follows it until it succeeds, fails, is refused or is
 * unknown.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, InvalidArgumentError, Option } from "commander";
import { hostOf } from "../core/model/hosts.ts";
import { coldCacheKey } from "../core/model/member-diagnostic.ts";
import { lostBySwitchover } from "../core/model/planned-change.ts";
import type { RequestRecord } from "../core/model/record.ts";
import type { DataStoreView, RequestBody, StatusView } from "../core/model/status.ts";
import { targetName } from "../core/model/survival.ts";
import {
  contradictionOf,
  describeRequest,
  isCompletedChange,
  type OrderResult,
  requestResult,
  shownWithinMs,
} from "../core/review/order-result.ts";
import { userName } from "../host/accounts.ts";
import { poll } from "../host/poll.ts";
import { agentCommand, type Connection, type ConnectOptions, connect, nullWhilePending } from "./connect.ts";
import { exit, fail, reportError } from "./exit.ts";
import { orReportError } from "./failure.ts";
import { continuationText, onInterrupt, withQueueOption } from "./operations.ts";
import { progress } from "./output/print.ts";
import { printResult } from "./output/result.ts";
import {
  addSessionOptions,
  listGroupSessionsAtRisk,
  listSessionsAtRisk,
  type SessionOptions,
  sessionPolicyOf,
} from "./session-options.ts";
import { awaitGroupTurn, planGroupMove } from "./store-group.ts";

export interface RequestOptions extends ConnectOptions {
  readonly reason?: string;
  readonly ifEpoch?: number;
  readonly wait: boolean;
  readonly confirmOff?: string;
}

interface MoveOptions extends RequestOptions, SessionOptions {
  readonly to?: string;
  readonly together?: boolean;
  readonly allowStateLoss?: true;
}

interface RequestCommand {
  /** The name of both the command and its request. */
  readonly kind: "switchover" | "failback" | "approve";
  readonly description: string;
  /** The default of `--to` for the help text, or null if the command has no `--to`. */
  readonly without: string | null;
}

/** Registers a command that requests another primary. */
export function registerRequestCommand(program: Command, request: RequestCommand): void {
  const command = agentCommand(program, request.kind)
    .description(request.description)
    .argument("[data-store]", "data store; may be omitted if there is only one");
  if (request.without !== null)
    command.option("--to <region>", `region, host or member of the new primary; default: ${request.without}`);
  if (request.kind === "switchover")
    command
      .addOption(
        new Option("--together", "also move the data stores that required calls connect to it").conflicts(
          "ifEpoch",
        ),
      )
      .addOption(
        new Option(
          "--allow-state-loss",
          "continue although following state, such as uploads or a queue, cannot be synchronized",
        ).conflicts("together"),
      );
  if (request.kind === "approve") command.addOption(confirmOffOption());
  else addSessionOptions(command);
  withRequestOptions(command, 'reason, shown by "holdfast incident review" of the incident');
  (request.kind === "approve" ? command : withQueueOption(command)).action(
    async (named: string | undefined, options: MoveOptions) => {
      const connection = connect(options);
      if (options.together) return switchTogether(named, connection, options);
      const dataStore = await onlyStore(named, connection);
      const seen = request.kind === "approve" ? undefined : await warnOfLoss(dataStore, connection);
      if (options.dryRun) return listSessionsAtRisk(dataStore, connection, options);
      await submitAndFollow(
        {
          kind: request.kind,
          dataStore,
          toRegion: options.to ?? null,
          ...sessionPolicyOf(options),
          ...(options.allowStateLoss && { acceptsStateLoss: true }),
        },
        boundTo(seen, options),
      );
    },
  );
}

/** The request moves only the primary that this command has seen, even if it waits for another operation. */
function boundTo<O extends RequestOptions>(seen: DataStoreView | undefined, options: O): O {
  const ifEpoch = options.ifEpoch ?? (seen?.primary && seen.phase === "committed" ? seen.epoch : 0);
  // Without an epoch, a request that has waited would move whichever member is primary by then.
  return { ...options, ifEpoch, queues: options.queues === true && ifEpoch !== 0 };
}

/** The switchovers run at the same time, so that users wait once. */
async function switchTogether(
  named: string | undefined,
  connection: Connection,
  options: MoveOptions,
): Promise<void> {
  const view = await connection.ask((client) => client.status());
  const { to, dataStores } = planGroupMove(view, named, options.to);
  const intent = `${options.dryRun ? "would move" : "moving"} ${dataStores.join(", ")} to ${to}`;
  process.stderr.write(`${dataStores.length === 0 ? `all primaries are in ${to} already` : intent}\n`);
  const seen = new Map<string, DataStoreView | undefined>();
  for (const dataStore of dataStores) seen.set(dataStore, await warnOfLoss(dataStore, connection));
  if (options.dryRun) return listGroupSessionsAtRisk(dataStores, connection, options);
  if (dataStores.length > 0) await awaitGroupTurn(connection, view, { to, dataStores }, options);
  using _ = onInterrupt(
    'the agents continue the switchovers that have begun: "holdfast operations" lists them, and can cancel them',
  );
  const outcomes = await Promise.allSettled(
    dataStores.map(async (dataStore) => {
      const request = { kind: "switchover", dataStore, toRegion: to, ...sessionPolicyOf(options) } as const;
      const accepted = await submit(request, connection, boundTo(seen.get(dataStore), options));
      return options.wait ? follow(connection, accepted) : accepted;
    }),
  );
  const records = outcomes.flatMap((one) => (one.status === "fulfilled" ? one.value : []));
  if (options.json) process.stdout.write(`${JSON.stringify(records, null, 2)}\n`);
  for (const record of records) await printCheckedOutcome(connection, record, options);
  for (const one of outcomes)
    if (one.status === "rejected") await orReportError(() => Promise.reject(one.reason));
  // A refusal would claim that nothing was changed.
  const begun = records.filter(({ status }) => status !== "refused").map(({ dataStore }) => dataStore);
  if (process.exitCode === exit.refused && begun.length > 0)
    reportError(
      `only the switchover of ${begun.join(", ")} was accepted: run the command again with --to ${to} to join the primaries`,
      exit.failed,
    );
}

export function confirmOffOption(): Option {
  return new Option(
    "--confirm-off <region>",
    "external data store: skip the fence, because you have made sure that the database in this region is off",
  );
}

export function withRequestOptions(command: Command, reason = "reason, recorded with the request"): Command {
  return command
    .option("--if-epoch <n>", 'refuse if the epoch is no longer n, the one in "holdfast status"', parseEpoch)
    .option("--reason <text>", reason)
    .option("--no-wait", "do not wait for the outcome")
    .option("--json", "print the request as JSON");
}

/**
 * Warns about what a planned change loses, while the user can still cancel. Prints nothing if no agent
 * responds. Resolves with the data store's status.
 */
export async function warnOfLoss(
  dataStore: string,
  connection: Connection,
): Promise<DataStoreView | undefined> {
  const view = await connection.ask((client) => client.status()).catch(() => null);
  const store = view?.dataStores.find(({ name }) => name === dataStore);
  for (const text of store ? lostBySwitchover(store) : []) process.stderr.write(`note: ${text}\n`);
  for (const { name, role, remarks = [] } of store?.members ?? [])
    for (const { key, text } of remarks)
      if (key === coldCacheKey && role === "standby") process.stderr.write(`note: ${name}: ${text}\n`);
  return store;
}

/** Longest time that a command follows a request that reports nothing new. Agents wait for a standby for a minute, and the change takes a second or two. */
const waitMaxMs = 90_000;
/** Members restart one after the other, and each may have much to write. Agents give up after 10 minutes without progress. */
const restartWaitMaxMs = 1_800_000;
const restoreWaitMaxMs = 24 * 3_600_000;

type Request = Pick<
  RequestBody,
  "kind" | "dataStore" | "toRegion" | "restore" | "sessions" | "acceptsStateLoss"
>;

export async function submitAndFollow(request: Request, options: RequestOptions): Promise<void> {
  const connection = connect(options);
  await reportOutcome(connection, await submit(request, connection, options), options);
}

async function submit(
  request: Request,
  connection: Connection,
  options: RequestOptions,
): Promise<RequestRecord> {
  const { ifEpoch = 0, reason = "" } = options;
  const body: RequestBody = {
    ...request,
    ...(await targetOf(request, connection)),
    ...(options.confirmOff !== undefined && { confirmOff: options.confirmOff }),
    ifEpoch,
    by: userName(),
    why: reason,
  };
  const key = randomUUID();
  return connection.ask((client) => client.submit(body, key));
}

/** Waits for an accepted request unless `--no-wait` is given, prints it, and sets the exit code. */
export async function reportOutcome(
  connection: Connection,
  accepted: RequestRecord,
  options: RequestOptions,
): Promise<void> {
  const { id, kind, dataStore } = accepted;
  using _ = onInterrupt(
    kind === "approve" || kind === "allow-data-loss"
      ? `the agents continue the failover of ${dataStore}: "holdfast status" shows the progress`
      : continuationText(`${kind} of ${dataStore}`, `request/${id}`),
  );
  const record = options.wait ? await follow(connection, accepted) : accepted;
  if (options.json) process.stdout.write(`${JSON.stringify(record, null, 2)}\n`);
  await printCheckedOutcome(connection, record, options);
}

async function printCheckedOutcome(
  connection: Connection,
  record: RequestRecord,
  options: RequestOptions,
): Promise<void> {
  if (!isCompletedChange(record)) return printOutcome(record, options);
  let view: StatusView | null = null;
  await poll(100, shownWithinMs, async () => {
    view = (await nullWhilePending(connection.ask((client) => client.status()))) ?? view;
    return contradictionOf(record, view) === null;
  });
  const contradiction = contradictionOf(record, view);
  return contradiction ? printResult(contradiction) : printOutcome(record, options);
}

/** The member that the name of a host or a member selects. The name of a region means the region. */
async function targetOf(
  { dataStore, toRegion: name }: Pick<RequestBody, "dataStore" | "toRegion">,
  connection: Connection,
) {
  const view = name === null ? null : await connection.ask((client) => client.status()).catch(() => null);
  if (!view || view.regions.some((region) => region.name === name)) return {};
  const { members = [] } = view.dataStores.find((store) => store.name === dataStore) ?? {};
  const member = members.find((one) => one.name === name || hostOf(one) === (name as string));
  if (!member) return {};
  return {
    toRegion: member.region,
    ...(targetName({ members }, member) === member.name && { toMember: member.name }),
  };
}

/** Refuses 0, which means "any epoch" in a request: an empty shell variable must not disable the check. */
export function parseEpoch(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError("must be a whole number of at least 1");
  return Number(text);
}

/** The named data store, or the only one. */
export async function onlyStore(named: string | undefined, connection: Connection): Promise<string> {
  if (named !== undefined) return named;
  const view = await connection.ask((client) => client.status());
  const names = view.dataStores.map((store) => store.name);
  if (names.length === 1) return names[0] as string;
  const choose = `name one of the data stores: ${names.join(", ")}`;
  fail(names.length === 0 ? "the topology has no data store" : choose, exit.usage);
}

/** Polls until the request finishes or the wait times out, and resolves with its last known record. */
export async function follow(connection: Connection, submitted: RequestRecord): Promise<RequestRecord> {
  let changedAt = Date.now();
  let record = submitted;
  const showProgress = progress();
  while (
    (record.status === "pending" || record.status === "running") &&
    Date.now() < changedAt + waitOf(record)
  ) {
    await sleep(100);
    if (isShown(record)) showProgress(record.detail);
    const { detail } = record;
    record = (await nullWhilePending(connection.ask((client) => client.request(submitted.id)))) ?? record;
    if (record.detail !== detail) changedAt = Date.now();
  }
  return record;
}

/** Whether to print the request's progress. */
function isShown({ kind, status, isWaiting }: RequestRecord): boolean {
  if (kind === "restart") return process.stderr.isTTY;
  return kind === "restore" || status === "pending" || isWaiting === true;
}

function waitOf({ kind, status }: RequestRecord): number {
  // The primary writes its dirty buffers first.
  if ((kind === "switchover" || kind === "failback") && status === "running") return restartWaitMaxMs;
  if (kind === "restore") return restoreWaitMaxMs;
  return kind === "restart" ? restartWaitMaxMs : waitMaxMs;
}

function printOutcome(record: RequestRecord, { wait, json }: RequestOptions): void {
  const what = describeRequest(record);
  const open: OrderResult = wait
    ? {
        kind: "unknown",
        text: `${what} is still ${record.status} after ${waitOf(record) / 1000} s and continues; "holdfast status" shows what it waits for`,
      }
    : { kind: "ok", text: `${what} was sent; follow it with "holdfast status"` };
  printResult(requestResult(record) ?? open, json);
}
