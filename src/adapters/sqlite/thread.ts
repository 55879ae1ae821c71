/**
 * The thread that holds the database. A slow disk may block it, but never the agent's own thread.
 *
 * - It has no event loop. It sleeps until the caller signals it, so a request costs one wake-up. A check for
 *     other processes' writes costs a futex and a `PRAGMA data_version`, and needs no timer.
 * - No request waits behind another one's lock. SQLite itself never waits (timeout 0). A request that meets a
 *     lock is put back, and tried again a millisecond or two later, until its caller gives up.
 */
import { type MessagePort, receiveMessageOnPort, workerData } from "node:worker_threads";
import type { Revision } from "../../core/model/id.ts";
import { endsConnection, FileFailure, isBusy, toFailure } from "./failure.ts";
import { ControlFile } from "./file.ts";
import {
  claimTicket,
  type Failure,
  type FromThread,
  isAbandoned,
  isSignalled,
  type Request,
  releaseTicket,
  type ThreadOptions,
  type ThreadResponse,
  type Ticket,
  type ToThread,
} from "./protocol.ts";

/**
 * How often the thread checks for changes of other processes although the kernel reports each one, in case a report is missing.
 */
const POLL_SIGNALLED_MS = 150;
/** How often it checks without the kernel's reports while there are changes ... */
const POLL_BUSY_MS = 5;
/** ... and how often after a second without changes. A check costs 40 to 100 microseconds, including its wake-up. */
const POLL_IDLE_MS = 10;
const IDLE_AFTER_MS = 1000;
/** The port promises a heartbeat each second. */
const PROGRESS_MS = 400;
/** The pause before a locked request is tried again. Its random part prevents two processes from retrying in step. */
const RETRY_MIN_MS = 0.5;
const RETRY_SPREAD_MS = 1.5;
/** How often the thread checks that the path still leads to the open file, while nothing is written. */
const PATH_CHECK_MS = 500;
/** Pause between attempts to reopen the file after a failure. */
const REOPEN_MS = 100;
/** Characters of the values in one commit: dozens of leases, but no large routing table, which a nearly full disk refuses first. */
const GROUP_LENGTH_MAX = 32 * 1024;

interface Waiting {
  readonly id: number;
  readonly request: Request;
  readonly ticket: Ticket;
}

interface Subscription {
  readonly prefix: string;
  /** The revision up to which all events were delivered. */
  cursor: Revision;
}

const { options, port } = workerData as { options: ThreadOptions; port: MessagePort };
const waiting: Waiting[] = [];
const subscriptions = new Map<number, Subscription>();
const sleepWord = new Int32Array(new SharedArrayBuffer(4));

const closed: Failure = {
  code: "HOLDFAST_STORE_CLOSED",
  retryable: false,
  problem: "the store was closed before the operation started",
  advice: "open it again",
};

let file: ControlFile | null = null;
let lastOpenedAt = 0;
let closing = false;
/** `PRAGMA data_version` when all subscriptions were last served completely; null: serve them in any case. */
let servedVersion: number | null = null;
/** Whether the last check met another process's lock. */
let locked = false;
/** The file that the subscriptions' cursors belong to. */
let identity = "";
let changedAt = 0;
let progressAt = 0;
let pathCheckedAt = 0;
let lastFailure: Failure | null = null;

function run(): void {
  if (!openFirst()) return;
  send({ kind: "opened" });
  for (;;) {
    const wakeCount = Atomics.load(options.bell, 0);
    receiveMessages();
    if (closing) break;
    serveRequests();
    serveSubscriptions();
    Atomics.wait(options.bell, 0, wakeCount, pauseMs());
  }
  file?.[Symbol.dispose]();
  fail(waiting, closed, true);
  send({ kind: "closed" });
  port.close();
}

/** Opens the file. Waits a limited time for other processes that are creating or locking it. */
function openFirst(): boolean {
  const endsAt = performance.now() + options.openTimeoutMs;
  for (;;) {
    try {
      file = open(options.mayCreate);
      identity = file.identity;
      return true;
    } catch (error) {
      receiveMessages();
      if (!closing && isBusy(error) && performance.now() < endsAt) {
        Atomics.wait(sleepWord, 0, 0, RETRY_MIN_MS + Math.random() * RETRY_SPREAD_MS);
        continue;
      }
      send({ kind: "refused", failure: toFailure(error) });
      port.close();
      return false;
    }
  }
}

function open(mayCreate: boolean): ControlFile {
  lastOpenedAt = performance.now();
  return new ControlFile({ ...options, mayCreate });
}

function receiveMessages(): void {
  for (;;) {
    const received = receiveMessageOnPort(port) as { message: ToThread } | undefined;
    if (received === undefined) return;
    const { message } = received;
    switch (message.kind) {
      case "request":
        waiting.push(message);
        break;
      case "subscribe":
        subscriptions.set(message.id, { prefix: message.prefix, cursor: message.from });
        servedVersion = null;
        break;
      case "unsubscribe":
        subscriptions.delete(message.id);
        break;
      case "close":
        closing = true;
        break;
      default:
        message satisfies never;
    }
  }
}

/** Tries each waiting request once. */
function serveRequests(): void {
  let isPathChecked = false;
  let writersLocked = false;
  for (const group of grouped(waiting.splice(0).filter(({ ticket }) => !isAbandoned(ticket)))) {
    const writes = group[0]?.request.kind === "compare-and-swap";
    if (writersLocked && writes) {
      waiting.push(...group);
      continue;
    }
    const begun = group.filter(({ ticket }) => claimTicket(ticket));
    try {
      const open = opened();
      if (!isPathChecked) open.checkPlace();
      isPathChecked = true;
      const work = () => begun.map(({ id, request }) => [id, perform(open, request)] as const);
      send({ kind: "answers", answers: writes ? open.together(work) : work() });
      if (writes) servedVersion = null;
    } catch (error) {
      if (isBusy(error)) {
        for (const { ticket } of begun) releaseTicket(ticket);
        waiting.push(...begun);
        writersLocked = true;
      } else fail(begun, noteFailure(error), error instanceof FileFailure || !writes);
    }
  }
}

/** Consecutive small writes form one group, and share a commit. Every other request is alone. */
function grouped(requests: readonly Waiting[]): readonly (readonly Waiting[])[] {
  const groups: Waiting[][] = [];
  let free = 0;
  for (const item of requests) {
    const { request } = item;
    const length = request.kind === "compare-and-swap" ? (request.value?.length ?? 0) : GROUP_LENGTH_MAX;
    if (free <= length) {
      groups.push([]);
      free = GROUP_LENGTH_MAX;
    }
    groups.at(-1)?.push(item);
    free -= length;
  }
  return groups;
}

function fail(requests: readonly Waiting[], failure: Failure, certain: boolean): void {
  send({ kind: "answers", answers: requests.map(({ id }) => [id, { kind: "failed", failure, certain }]) });
}

function perform(open: ControlFile, request: Request): ThreadResponse {
  switch (request.kind) {
    case "get":
      return { kind: "record", record: open.get(request.key) };
    case "list":
      return { kind: "records", ...open.list(request.prefix) };
    case "compare-and-swap":
      return {
        kind: "swap",
        outcome: open.compareAndSwap(request.key, request.expect, request.value, request.orValue),
      };
    default:
      return request satisfies never;
  }
}

/** Serves every subscription if there was a write since the last time, and sends a heartbeat. */
function serveSubscriptions(): void {
  if (subscriptions.size === 0) return;
  const now = performance.now();
  try {
    const open = opened();
    if (PATH_CHECK_MS < now - pathCheckedAt) {
      open.checkPlace();
      pathCheckedAt = now;
    }
    const version = open.dataVersion();
    locked = false;
    if (version !== servedVersion) {
      let more = false;
      for (const [id, subscription] of subscriptions) more = serve(open, id, subscription) || more;
      servedVersion = more ? null : version;
      changedAt = now;
    }
    // Early after a change, which wakes the caller anyway.
    const progressMs = changedAt === now ? PROGRESS_MS / 2 : PROGRESS_MS;
    if (servedVersion !== null && progressMs < now - progressAt) {
      send({ kind: "progress", upTo: [...subscriptions].map(([id, { cursor }]) => [id, cursor] as const) });
      progressAt = now;
    }
  } catch (error) {
    // The caller's side measures the silence.
    locked = isBusy(error);
    if (locked) return;
    const failure = noteFailure(error);
    send({ kind: "trouble", ids: [...subscriptions.keys()], failure });
    progressAt = 0;
  }
}

/** Returns true if there are more events than one response can hold. */
function serve(open: ControlFile, id: number, subscription: Subscription): boolean {
  const since = open.changesSince(subscription.prefix, subscription.cursor);
  subscription.cursor = since.revision;
  if (since.kind === "snapshot") {
    send({ kind: "snapshot", id, records: since.records, revision: since.revision });
    return false;
  }
  if (0 < since.changes.length)
    send({ kind: "changes", id, changes: since.changes, revision: since.revision });
  return since.more;
}

/** The connection, reopened if a failure has ended it. Never creates a file. */
function opened(): ControlFile {
  if (file !== null) return file;
  if (lastFailure !== null && performance.now() - lastOpenedAt < REOPEN_MS) {
    const { code, retryable, problem, advice } = lastFailure;
    throw new FileFailure(code, retryable, problem, advice);
  }
  file = open(false);
  // Another file has another history, so the old cursors mean nothing in it.
  if (file.identity !== identity) for (const subscription of subscriptions.values()) subscription.cursor = 0;
  identity = file.identity;
  servedVersion = null;
  return file;
}

function noteFailure(error: unknown): Failure {
  const failure = toFailure(error);
  lastFailure = failure;
  if (endsConnection(failure)) {
    file?.[Symbol.dispose]();
    file = null;
  }
  return failure;
}

function pauseMs(): number {
  if (0 < waiting.length) return RETRY_MIN_MS + Math.random() * RETRY_SPREAD_MS;
  if (subscriptions.size === 0) return Number.POSITIVE_INFINITY;
  if (file === null) return REOPEN_MS;
  if (servedVersion === null || locked) return RETRY_MIN_MS + Math.random() * RETRY_SPREAD_MS;
  if (isSignalled(options.bell)) return POLL_SIGNALLED_MS;
  return performance.now() - changedAt < IDLE_AFTER_MS ? POLL_BUSY_MS : POLL_IDLE_MS;
}

function send(message: FromThread): void {
  port.postMessage(message);
}

// This comes last, after all definitions above, because it returns only when the store is closed.
run();
