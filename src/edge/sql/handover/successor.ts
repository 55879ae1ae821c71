/** Logs in a new session for a client, and restores the state of its old session. The client receives nothing until all of that has succeeded. */
import { errorIn, type Message, MessageReader, message, textsIn } from "../../../host/postgres-messages.ts";
import type { Login } from "./login.ts";
import { type ExpectedState, type RestoreStep, restoreSteps } from "./restore-steps.ts";

export type SuccessorStep =
  | { readonly kind: "goes-on"; readonly say: Buffer }
  /** `settings`: the ParameterStatus values of the new session. `rest`: later bytes, which are for the client. */
  | { readonly kind: "ready"; readonly settings: ReadonlyMap<string, string>; readonly rest: Buffer }
  | { readonly kind: "failed"; readonly because: string; readonly mayTryAgain: boolean };

const nothing = Buffer.alloc(0);

export class Successor {
  readonly #reader = new MessageReader();
  readonly #login: Login;
  #remake: ExpectedState | null;
  readonly #settings = new Map<string, string>();
  #isIn = false;
  /** The steps whose responses are not complete. */
  readonly #steps: RestoreStep[] = [];
  #response: Message[] = [];

  /** `state`: null for an early login, which gets it later through `restore`. */
  constructor(login: Login, remake: ExpectedState | null) {
    this.#login = login;
    this.#remake = remake;
  }

  /** Returns the bytes to send to PostgreSQL. */
  give(remake: ExpectedState): Buffer {
    this.#remake = remake;
    return this.#isIn ? this.#send(restoreSteps(remake)) : nothing;
  }

  /** Takes the next bytes from PostgreSQL. */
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
    if (type === "E") {
      const { code, message: because } = errorIn(body);
      // The derived key was valid a moment ago.
      if (code === "28P01")
        return {
          kind: "failed",
          because: `${because}: it has expired, or is another by now`,
          mayTryAgain: false,
        };
      // Class 57: the server is starting or stopping. 53300: it has too many connections.
      const mayTryAgain = /^57|^53300/.test(code);
      if (mayTryAgain || this.#steps.length === 0) return { kind: "failed", because, mayTryAgain };
    }
    if (type === "S") {
      const [name = "", value = ""] = textsIn(body);
      this.#settings.set(name, value);
    } else if (type === "R" && !this.#isIn) return this.#answer(one);
    else if (type === "Z") {
      if (this.#isIn) return this.#endStep();
      this.#isIn = true;
      return {
        kind: "goes-on",
        say: this.#remake === null ? nothing : this.#send(restoreSteps(this.#remake)),
      };
    } else if (this.#isIn) this.#response.push(one);
    return { kind: "goes-on", say: nothing };
  }

  #endStep(): SuccessorStep {
    const result = this.#steps.shift()?.check(this.#response);
    this.#response = [];
    if (result?.kind === "failed") return { ...result, mayTryAgain: false };
    if (result?.kind === "follow-up") return { kind: "goes-on", say: this.#send([result.step]) };
    if (result === undefined || this.#steps.length > 0) return { kind: "goes-on", say: nothing };
    return { kind: "ready", settings: this.#settings, rest: nothing };
  }

  #send(steps: readonly RestoreStep[]): Buffer {
    this.#steps.push(...steps);
    return Buffer.concat(steps.flatMap(({ messages }) => [...messages, message("S")]));
  }

  #answer(question: Message): SuccessorStep {
    try {
      return { kind: "goes-on", say: this.#login.answer(question) ?? nothing };
    } catch (error) {
      return { kind: "failed", because: (error as Error).message, mayTryAgain: false };
    }
  }
}
