/** Waits for another operation, in order with the other commands that wait (OPERATION-5). */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { AgentClient } from "../adapters/client.ts";
import { HoldfastError } from "../core/model/error-code.ts";
import {
  describeOperation,
  type Operation,
  type OperationKind,
  type OperationScope,
} from "../core/model/operations/operation.ts";
import type { QueuePlace } from "../core/model/operations/queue.ts";
import type { Problem } from "../core/model/status.ts";
import { exit, fail } from "./exit.ts";

type Ask = <T>(call: (client: AgentClient) => Promise<T>) => Promise<T>;

export interface Ticket extends AsyncDisposable {
  /** Takes or renews the place. Without a response, nothing seems to be in the way. */
  place(scope: OperationScope): Promise<QueuePlace>;
  leave(): Promise<void>;
}

export const queuePollMs = 500;

export function createTicket(ask: Ask): Ticket {
  const ticket = randomUUID();
  let held: OperationScope | null = null;
  const send = (scope: OperationScope, isLeaving: boolean) =>
    ask((client) => client.queue({ ...scope, ticket, isLeaving })).catch((error: unknown) => {
      if (!(error instanceof HoldfastError)) throw error;
      return { ahead: 0, blocker: null };
    });
  const leave = async () => {
    if (held) await send(held, true);
    held = null;
  };
  return {
    place(scope) {
      held = scope;
      return send(scope, false);
    },
    leave,
    [Symbol.asyncDispose]: leave,
  };
}

/** Scripts cannot foresee the restart after a package update, or the last seconds of a rollback. */
export function shouldWaitWithoutFlag({ kind, isCancellable }: Operation, waitedMs: number): boolean {
  return kind === "housekeeping"
    ? waitedMs < 600_000
    : kind === "rollout" && !isCancellable && waitedMs < 15_000;
}

export interface QueueOptions {
  /** `--wait`: a request that another operation blocks is sent again until it is admitted. */
  readonly queues?: boolean;
  /** These would change what the request acts on, so it is refused instead. */
  readonly neverWaitsFor?: readonly OperationKind[];
}

/** These set data aside, and so decide what a rollback returns to, or `--drop-old` deletes. */
export const replacesData: readonly OperationKind[] = ["restore", "upgrade"];

/** Sends a request, and again when it is its turn. */
export async function queued<T>(
  ask: Ask,
  call: (client: AgentClient) => Promise<T>,
  { queues = false, neverWaitsFor = [] }: QueueOptions,
): Promise<T> {
  await using ticket = createTicket(ask);
  let told = "";
  for (const since = performance.now(); ;) {
    try {
      return await ask(call);
    } catch (error) {
      const { blockedBy, scope } = ((error as Error).cause ?? {}) as Partial<Problem>;
      const waits = (blocker: Operation) =>
        queues || shouldWaitWithoutFlag(blocker, performance.now() - since);
      if (!blockedBy || !waits(blockedBy)) throw error;
      if (neverWaitsFor.includes(blockedBy.kind))
        fail(
          `another operation is in progress: ${describeOperation(blockedBy, Date.now())}. It may replace the data that this command is about, so --wait does not apply, and nothing was changed`,
          exit.refused,
        );
      // Only a command that has its place says that it waits.
      if (scope) await ticket.place(scope);
      if (told !== blockedBy.id) process.stderr.write(queuedText(blockedBy));
      told = blockedBy.id;
      // A request is also sent for a new blocker, because it may attach to that.
      for (let isDue = false; !isDue && waits(blockedBy);) {
        await sleep(queuePollMs);
        const place = scope && (await ticket.place(scope));
        isDue = !place || (place.ahead === 0 && place.blocker !== blockedBy.id);
      }
    }
  }
}

export function queuedText(blocker: Operation): string {
  return `waiting for another operation; until it has finished, Ctrl-C changes nothing: ${describeOperation(blocker, Date.now())}\n`;
}
