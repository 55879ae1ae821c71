/**
 * The operations that change one member.
 *
 * - DATABASE-1. Operations run one at a time. `inspect` and `end` wait for none of them.
 * - DATABASE-2. `end` aborts all operations that were requested before it, and an aborted operation starts no server. So no process of the
 *   member runs when `end` resolves.
 * - DATABASE-3. `failed` means that the operation was certainly not done. Every uncertain result is `unknown`.
 * - DATABASE-4. `freeze` aborts operations that let commits through, and `seal` aborts one that follows, instead of waiting for them.
 */

import { TaskQueue } from "../../host/task-queue.ts";
import type { Outcome } from "../../ports/database.ts";
import { DatabaseError } from "./database-error.ts";

export class Operations {
  /** Runs before each operation, when its turn has come. Throws if the member may not be changed. */
  readonly #begin: (what: string, signal: AbortSignal) => Promise<void>;
  readonly #queue = new TaskQueue();
  /** Running and queued operations. */
  readonly #pending = new Set<{ readonly what: string; readonly control: AbortController }>();
  /** Describes the current long-running work for `status`. Empty if there is none. */
  activity = "";

  constructor(begin: (what: string, signal: AbortSignal) => Promise<void>) {
    this.#begin = begin;
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /** Resolves when all operations requested so far have finished. */
  get over(): Promise<unknown> {
    return this.#queue.idle;
  }

  /** DATABASE-2, DATABASE-4. Aborts the operations named in `only`, or all by default. */
  abort(because: string, only?: readonly string[]): void {
    for (const { what, control } of this.#pending)
      if (only === undefined || only.includes(what)) control.abort(new Error(because));
  }

  /** DATABASE-1, DATABASE-2, DATABASE-3 */
  run<T extends object>(
    what: string,
    signal: AbortSignal,
    action: (signal: AbortSignal) => Promise<T>,
  ): Promise<Outcome<T>> {
    const operation = { what, control: new AbortController() };
    this.#pending.add(operation);
    const combined = AbortSignal.any([signal, operation.control.signal]);
    return this.#queue.run(async (): Promise<Outcome<T>> => {
      try {
        await this.#begin(what, combined);
        return { kind: "succeeded", ...(await action(combined)) };
      } catch (error) {
        const because = `${what}: ${error instanceof Error ? error.message : String(error)}`;
        return error instanceof DatabaseError && !combined.aborted
          ? { kind: "failed", because, ...(error.mustRejoin && { mustRejoin: true }) }
          : { kind: "unknown", because };
      } finally {
        this.#pending.delete(operation);
      }
    });
  }

  /** Sets `activity` while the action runs. */
  async telling<T>(activity: string, action: () => Promise<T>): Promise<T> {
    this.activity = activity;
    try {
      return await action();
    } finally {
      this.activity = "";
    }
  }
}
