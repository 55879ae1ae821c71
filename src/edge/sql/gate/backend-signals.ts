/**
 * Finds a session's statements that signal another backend, as `pg_cancel_backend` does. The gate holds such a statement until all
 * of its processes know of it.
 *
 * - SIGNAL-1. The signal may cancel any session's wait for standbys. So while the statement runs, a commit whose warning may be hidden
 *   needs a proof, as after a cancel request of its own client (PROOFSQL-3).
 * - SIGNAL-2. A statement is refused if it names the process ID that a moved session had at its login. Example: a driver has stored
 *   4711, the primary moves, and 4711 is now the backend of another client, whose query the driver would cancel.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import type { ClientMessage } from "../continuity/client-message.ts";
import { uint32At } from "../continuity/wire.ts";
import { copyString } from "../text/cache.ts";
import { signalFunctions } from "../text/functions.ts";

/** How long an announcement counts if its end is never reported. It is repeated while the statement runs. */
const signalValidForMs: SpanMs = 3000;
export const announceEveryMs: SpanMs = 1000;
const preparedMax = 1000;

/** A number or parameter that is the function's argument, or is compared with `pid`. Other numbers, such as a timeout, are no IDs. */
const processIdPattern = /(?:_backend"?\s*\(|\bpid"?\s*=)[\s(']*(\$?\d+)/gi;

/** `outdated`: SIGNAL-2. `unheard`: a process of the gate has not responded. */
export type SignalOutcome = "announced" | "outdated" | "unheard";

export interface Signal {
  /** The process ID of the backend that runs the statement. */
  readonly sender: number;
  /** The process IDs that the statement names. */
  readonly targets: readonly number[];
}

/** SIGNAL-1. The signalling statements of all sessions of a gate. */
export class RunningSignals {
  readonly #validUntil = new Map<number, InstantMs>();
  #endedAt: InstantMs = Number.NEGATIVE_INFINITY;

  add(sender: number): void {
    this.#validUntil.set(sender, monotonicNow() + signalValidForMs);
  }

  end(sender: number): void {
    this.#endedAt = monotonicNow();
    this.#validUntil.delete(sender);
  }

  /** Whether such a statement may have run at any time since `since`. */
  hasRunSince(since: InstantMs): boolean {
    for (const [sender, until] of this.#validUntil) {
      if (monotonicNow() < until) return true;
      this.#endedAt = Math.max(this.#endedAt, until);
      this.#validUntil.delete(sender);
    }
    return since < this.#endedAt;
  }
}

/** The signalling statements of one session. */
export class BackendSignals {
  readonly #signalling: () => ReadonlySet<string> | undefined;
  /** For each prepared statement that may signal: the numbers and parameters in which it names process IDs. */
  readonly #prepared = new Map<string, readonly string[]>();
  #pending: number[] | null = null;

  /** `signalling`: the identifiers that reach a signal function, if the catalog is known. */
  constructor(signalling: () => ReadonlySet<string> | undefined = () => undefined) {
    this.#signalling = signalling;
  }

  /** The process IDs that the messages since the last call name, or null if none of these may signal. */
  take(): readonly number[] | null {
    const pending = this.#pending;
    this.#pending = null;
    return pending;
  }

  observe(message: ClientMessage): void {
    if (message.type === "B") return this.#run(this.#prepared.get(message.statementName), message);
    if (message.type !== "Q" && message.type !== "P") return;
    const { identifiers, commands } = message.effects;
    const maySignal = !(this.#signalling() ?? signalFunctions).isDisjointFrom(identifiers);
    if (!maySignal && this.#prepared.size === 0) return;
    const targets = maySignal ? targetsIn(message) : undefined;
    if (message.type === "P") this.#prepare(message.statementName, targets);
    else this.#run(targets);
    for (const command of commands)
      if (command?.kind === "prepare") this.#prepare(command.name, targets);
      else if (command?.kind === "execute") this.#run(this.#prepared.get(command.name));
  }

  #prepare(name: string, targets: readonly string[] | undefined): void {
    this.#prepared.delete(name);
    if (targets === undefined) return;
    // Some drivers use a new name for each execution.
    if (preparedMax <= this.#prepared.size) this.#prepared.delete(this.#prepared.keys().next().value ?? "");
    this.#prepared.set(copyString(name), targets);
  }

  #run(targets: readonly string[] | undefined, bind?: ClientMessage): void {
    if (targets === undefined) return;
    const parameters = bind ? numbersIn(bind.text) : [];
    this.#pending ??= [];
    for (const target of targets)
      this.#pending.push(target[0] === "$" ? (parameters[Number(target.slice(1)) - 1] ?? 0) : Number(target));
  }
}

function targetsIn({ sql, effects }: ClientMessage): readonly string[] {
  if (signalFunctions.isDisjointFrom(effects.identifiers)) return [];
  return Array.from(sql.matchAll(processIdPattern), ([, target = ""]) => copyString(target));
}

/** The parameters of a Bind as integers. Source: PostgreSQL 18, "Message Formats". */
function numbersIn(bind: string): readonly number[] {
  const uint16At = (at: number) => (bind.charCodeAt(at) << 8) | bind.charCodeAt(at + 1);
  const formatsAt = bind.indexOf("\0", bind.indexOf("\0", 5) + 1) + 1;
  const formats = uint16At(formatsAt);
  const countAt = formatsAt + 2 + 2 * formats;
  const numbers: number[] = [];
  for (let at = countAt + 2; numbers.length < uint16At(countAt) && at + 4 <= bind.length;) {
    // NULL has the length -1.
    const value = bind.slice(at + 4, at + 4 + Math.max(0, uint32At(bind, at) | 0));
    const isBinary = formats > 0 && uint16At(formatsAt + 2 + (formats === 1 ? 0 : 2 * numbers.length)) === 1;
    numbers.push(isBinary ? uint32At(value.slice(-4).padStart(4, "\0"), 0) : Number(value));
    at += 4 + value.length;
  }
  return numbers;
}
