/**
 * A session that takes the place of another: logged in for its client, and given what the one before it held.
 *
 * - The client hears nothing of it before all of that is there; where a setting cannot be made again, there is none.
 * - A prepared statement that PostgreSQL refuses by now, since its table is gone or has changed, is left out: drivers keep many that nobody
 *   uses again.
 */
import type { Remake } from "../../../core/sql/move.ts";
import {
  errorIn,
  int32,
  type Message,
  MessageReader,
  message,
  sized,
  textsIn,
} from "../../../host/postgres-messages.ts";
import type { Restore } from "../continuity/session-state.ts";
import type { Login } from "./login.ts";

const text = int32(25);

export type SuccessorStep =
  | { readonly kind: "goes-on"; readonly say: Buffer }
  /** `settings`: what PostgreSQL has told of them. `rest`: what came behind, for the session itself. */
  | { readonly kind: "ready"; readonly settings: ReadonlyMap<string, string>; readonly rest: Buffer }
  | { readonly kind: "failed"; readonly because: string; readonly mayTryAgain: boolean };

const nothing = Buffer.alloc(0);

export class Successor {
  readonly #reader = new MessageReader();
  readonly #login: Login;
  #remake: Remake | null;
  readonly #settings = new Map<string, string>();
  #isIn = false;
  /** Answers to what it was told that are still to come. */
  #left = 0;
  #hasSettings = false;

  /** `remake`: null if it is not known yet what the one before will hold. */
  constructor(login: Login, remake: Remake | null) {
    this.#login = login;
    this.#remake = remake;
  }

  /** Now it is known. Returns what the member is to be told. */
  give(remake: Remake): Buffer {
    this.#remake = remake;
    return this.#isIn ? this.#make(remake) : nothing;
  }

  /** What the member says, in order. */
  hear(chunk: Buffer): SuccessorStep {
    const say: Buffer[] = [];
    const messages = this.#reader.read(chunk);
    for (const [at, one] of messages.entries()) {
      const step = this.#hearOne(one);
      if (step.kind === "ready") {
        const behind = messages.slice(at + 1).map(({ type, body }) => message(type, body));
        return { ...step, rest: Buffer.concat([...behind, this.#reader.rest]) };
      }
      if (step.kind === "failed") return step;
      say.push(step.say);
    }
    return { kind: "goes-on", say: Buffer.concat(say) };
  }

  #hearOne(one: Message): SuccessorStep {
    const { type, body } = one;
    // Of one statement: it is left out.
    if (type === "E" && this.#hasSettings) return { kind: "goes-on", say: nothing };
    if (type === "E") {
      const { code, message: because } = errorIn(body);
      // The key that answers for the password was right a moment ago.
      if (code === "28P01")
        return {
          kind: "failed",
          because: `${because}: it has expired, or is another by now`,
          mayTryAgain: false,
        };
      // Class 57: it is starting, or going, perhaps to the next change; 53300: it has too many sessions at the moment.
      return { kind: "failed", because, mayTryAgain: /^57|^53300/.test(code) };
    }
    if (type === "S") {
      const [name = "", value = ""] = textsIn(body);
      this.#settings.set(name, value);
    } else if (type === "R" && !this.#isIn) return this.#answer(one);
    else if (type === "Z") {
      if (this.#isIn) {
        this.#hasSettings = true;
        if (--this.#left === 0) return { kind: "ready", settings: this.#settings, rest: nothing };
        return { kind: "goes-on", say: nothing };
      }
      this.#isIn = true;
      return { kind: "goes-on", say: this.#remake === null ? nothing : this.#make(this.#remake) };
    }
    return { kind: "goes-on", say: nothing };
  }

  #make(remake: Remake): Buffer {
    const requests = requestsFor(remake);
    this.#left = requests.length;
    return Buffer.concat(requests.flatMap((request) => [...request, message("S")]));
  }

  #answer(question: Message): SuccessorStep {
    try {
      return { kind: "goes-on", say: this.#login.answer(question) ?? nothing };
    } catch (error) {
      return { kind: "failed", because: (error as Error).message, mayTryAgain: false };
    }
  }
}

/** The first has all settings: all of them or nothing. Each other one may fail by itself. */
function requestsFor({
  settings,
  defaults = [],
  statements,
  unnamed,
  commands = "",
}: Restore): readonly (readonly Buffer[])[] {
  const execute = [message("B", "\0\0", 0, 0, 0), message("E", "\0", int32(0))];
  return [
    [
      ...settings.flatMap((one) => setAgain(one, () => "")),
      ...defaults.flatMap((one) =>
        setAgain(
          one,
          (value) => ` where pg_catalog.current_setting('${one[0]}') operator(pg_catalog.<>) ${value}`,
        ),
      ),
      Buffer.from(commands, "latin1"),
    ],
    ...statements.map(({ name, text: sql, types }) => [
      message("P", `${name}\0${sql}\0`, types.length, ...types.map(int32)),
      ...(name === "" ? execute : []),
    ]),
    // Empty, so that `pg_stat_activity` does not show what was set last as the client's statement.
    unnamed === null
      ? [message("P", "\0\0", 0), message("C", "S\0")]
      : [message("P", `\0${unnamed.text}\0`, unnamed.types.length, ...unnamed.types.map(int32))],
  ];
}

/**
 * With the name in plain sight, and words as values too: the gate reads what its sessions have set (`session-traces.ts`). Other values are
 * parameters, whatever the session's encoding makes of quotes.
 */
function setAgain(
  [name, value]: readonly [string, string],
  where: (value: string) => string,
): readonly Buffer[] {
  const isWord = /^[\w.-]+$/.test(value);
  const written = isWord ? `'${value}'` : "$1";
  const [types, values] = isWord ? [[], []] : [[text], [sized(value)]];
  return [
    message(
      "P",
      `\0select pg_catalog.set_config('${name}', ${written}, false)${where(written)}\0`,
      types.length,
      ...types,
    ),
    message("B", "\0\0", 0, values.length, ...values, 0),
    message("E", "\0", int32(0)),
  ];
}
