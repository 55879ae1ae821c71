/**
 * Whether a session's client may hear that a write is done: PostgreSQL also says so of a commit that somebody cancelled while it waited for
 * its standbys, and the next failover may lose that one.
 *
 * - PROOFSQL-1. PostgreSQL sends a warning with such a success (`server-messages.ts`), and the session ends. Clients with
 *   `client_min_messages = error` get no warning. Where that may be so, and after a request to cancel, an answer is kept until an empty commit
 *   of ours in the same session has reached the standbys: they receive WAL in order, so they have all before it too.
 * - PROOFSQL-2. Such a session has one request under way at a time: no later answer goes out before an earlier one is proven.
 * - PROOFSQL-3. A replication connection is asked nothing: PostgreSQL takes no call of a function there, and a statement would end the
 *   snapshot that a new slot has exported. It ends if its client has asked to cancel while warnings may be hidden.
 */
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { calledFunction, errorIn, MessageReader, message, valueIn } from "../../../host/postgres-messages.ts";
import { isUnconfirmed } from "../protocol/server-messages.ts";

export const warningsSetting = "client_min_messages";
/** Without the bit that tells the case of a letter. Its first letter occurs only once, so a search never has to go back. */
const foldedName = Buffer.from(warningsSetting).map((byte) => byte | 0x20);
/** Around the name. A harmless level that is further away only costs a proof. */
const contextBytes = 256;
/** But where it is shown, or given a level that lets warnings through: many drivers and dumps do that at once. */
const hiding =
  /(?<!\bshow\s+)client_min_messages\b(?!\W+(?:to\W+)?(?:debug[1-5]?|log|info|notice|warning)\b)/i;
/** PostgreSQL's own functions by their numbers. */
const functions = { currentSetting: 2077, setConfig: 2078, queryToXml: 2924 } as const;
/** In SQL, because a call by number must give all arguments, and PostgreSQL 17 has added one. */
const emitMessage = "select pg_catalog.pg_logical_emit_message(true, 'holdfast', ''::pg_catalog.text)";
/** A longer statement may have waited for standbys. Shorter: more sessions are asked for their setting, which takes 0.1 ms. */
const slowMs: SpanMs = 1000;
/** A request to cancel may find one of the next statements: another process of PostgreSQL brings it. */
const cancelsWithinMs: SpanMs = 10_000;
/** Who has cancelled a statement does not wait until the standbys are back. Shorter: on a busy host, what is done would be doubted. */
const provesWithinMs: SpanMs = 3000;
const queryCancelled = "57014";
const insufficientPrivilege = "42501";
/** A client that cancels just when its statement is done cancels a question of ours. */
const cancelledMax = 3;

/** Whether warnings may not reach the client after this text. */
export function maySilence(text: string): boolean {
  return hiding.test(text);
}

export interface Proven {
  ask(question: Buffer): void;
  /** What PostgreSQL says to its client meanwhile. */
  keep(words: Buffer): void;
  /** What was kept may go out. */
  release(): void;
  /** With a reset: the outcome of its last statement is unknown. */
  destroy(): void;
}

export class CommitProof {
  readonly #session: Proven;
  /** Its client may get no warnings. */
  #mayHide = false;
  /** The setting is read at the first write, because the gate may not know the defaults of the server, database and role. */
  #hasReadSetting = false;
  /** Only that first write is the reason to ask, so a role that may not read settings keeps its session. */
  #isPrecaution = false;
  /** Texts since the last proof may have silenced them: it may have held for one transaction alone. */
  #isNamed = false;
  #canAsk = true;
  /** How much of the setting's name the last bytes ended with: it may be cut in two. */
  #matched = 0;
  /** When its client asked to cancel a statement; 0: it has not, or the request has found one. */
  #cancelledAt: InstantMs = 0;
  /** When the present statement began; null: none is under way. */
  #since: InstantMs | null = null;
  #hear: ((chunk: Buffer) => void) | null = null;

  constructor(session: Proven) {
    this.#session = session;
  }

  /** PostgreSQL is asked: nothing of the client passes, in either direction. */
  get isOpen(): boolean {
    return this.#hear !== null;
  }

  /** PROOFSQL-2. */
  get isStrict(): boolean {
    return this.#mayHide || this.#mustProve;
  }

  get #mustProve(): boolean {
    return this.#isNamed || this.#mayBeCancelled;
  }

  get #mayBeCancelled(): boolean {
    return this.#cancelledAt > 0 && monotonicNow() < this.#cancelledAt + cancelsWithinMs;
  }

  /** By its start-up, or by a default of its database or role. */
  mayHide(): void {
    this.#mayHide = true;
  }

  /** PROOFSQL-3. */
  cannotAsk(): void {
    this.#canAsk = false;
  }

  /** To be shown what the client says, before PostgreSQL hears it. */
  read(words: Buffer): void {
    this.#since ??= monotonicNow();
    let matched = this.#matched;
    for (let at = 0; at < words.length; at++) {
      const byte = (words[at] as number) | 0x20;
      matched = byte === foldedName[matched] ? matched + 1 : Number(byte === foldedName[0]);
      if (matched < foldedName.length) continue;
      matched = 0;
      const before = warningsSetting.slice(0, Math.max(0, foldedName.length - 1 - at));
      this.#isNamed ||= maySilence(
        before + words.toString("latin1", Math.max(0, at - contextBytes), at + contextBytes),
      );
    }
    this.#matched = matched;
  }

  /** PostgreSQL is about to hear a request to cancel its statement. */
  cancels(): void {
    this.#cancelledAt = monotonicNow();
  }

  /** A statement was cancelled: the request has found it. */
  wasCancelled(): void {
    this.#cancelledAt = 0;
  }

  /** To be called when an answer has come that leaves the session idle. True: the answer is to be kept until it is proven. */
  begin(mayHaveWritten: boolean): boolean {
    const now = monotonicNow();
    const since = this.#since ?? now;
    this.#since = null;
    if (!this.#canAsk) {
      const isInDoubt = this.#mayBeCancelled && (this.#mayHide || this.#isNamed);
      if (isInDoubt) this.#session.destroy();
      return isInDoubt;
    }
    const isSlow = slowMs <= now - since;
    const isInDoubt = mayHaveWritten && (this.#mayHide || !this.#hasReadSetting);
    if (!this.#mustProve && !isSlow && !isInDoubt) return false;
    this.#isPrecaution = !this.isStrict && !isSlow;
    void this.#prove(this.#mustProve, since <= this.#cancelledAt);
    return true;
  }

  hear(chunk: Buffer): void {
    this.#hear?.(chunk);
  }

  /** `isCancelled`: its client waits no longer. */
  async #prove(mustProve: boolean, isCancelled: boolean): Promise<void> {
    const late = isCancelled && setTimeout(() => this.#session.destroy(), provesWithinMs);
    const level = (await this.#call(functions.currentSetting, warningsSetting)) ?? "";
    this.#mayHide = level === "error";
    this.#hasReadSetting = true;
    this.#isPrecaution = false;
    if (this.#mayHide) await this.#call(functions.setConfig, warningsSetting, "warning", "f");
    if (this.#mayHide || mustProve) await this.#call(functions.queryToXml, emitMessage, "f", "f", "");
    if (this.#mayHide) await this.#call(functions.setConfig, warningsSetting, level, "f");
    if (late) clearTimeout(late);
    this.#isNamed = false;
    this.#cancelledAt = 0;
    this.#hear = null;
    this.#session.release();
  }

  /** Never resolves for a session that ends. */
  #call(id: number, ...values: readonly string[]): Promise<string | null> {
    return new Promise((resolve) => {
      const reader = new MessageReader();
      let value: string | null = null;
      let error = "";
      let cancelled = 0;
      this.#hear = (chunk) => {
        for (const { type, body } of reader.read(chunk)) {
          if (type === "V") value = valueIn(body);
          else if (type === "E") error = errorIn(body).code;
          // The request to cancel came late, and has found our own commit.
          else if (type === "N" && isUnconfirmed(body)) error = queryCancelled;
          else if (type !== "Z") this.#session.keep(message(type, body));
          else if (error === "" || (error === insufficientPrivilege && this.#isPrecaution)) resolve(value);
          else if (error !== queryCancelled || cancelledMax <= cancelled++) this.#session.destroy();
          else {
            error = "";
            this.#session.ask(calledFunction(id, ...values));
          }
        }
      };
      this.#session.ask(calledFunction(id, ...values));
    });
  }
}
