/** Logs in a new session for a client, and restores the state of its old session. The client receives nothing until all of that has succeeded. */
import { errorIn, type Message, MessageReader, message, textsIn } from "../../../host/postgres-messages.ts";
import type { Login } from "./login.ts";
import { type ExpectedState, type RestoreStep, restoreSteps } from "./restore-steps.ts";

export type RestoreProgress =
  | { readonly kind: "continues"; readonly send: Buffer }
  /** `settings`: the ParameterStatus values of the new session. `rest`: later bytes, which are for the client. */
  | { readonly kind: "ready"; readonly settings: ReadonlyMap<string, string>; readonly rest: Buffer }
  | { readonly kind: "failed"; readonly because: string; readonly isRetryable: boolean };

const emptyBuffer = Buffer.alloc(0);

export class SessionRestorer {
  readonly #reader = new MessageReader();
  readonly #login: Login;
  #state: ExpectedState | null;
  readonly #settings = new Map<string, string>();
  #isLoggedIn = false;
  /** The steps whose responses are not complete. */
  readonly #steps: RestoreStep[] = [];
  #response: Message[] = [];

  /** `state`: null for a pre-promotion login, which gets it later through `restore`. */
  constructor(login: Login, state: ExpectedState | null) {
    this.#login = login;
    this.#state = state;
  }

  /** Returns the bytes to send to PostgreSQL. */
  restore(state: ExpectedState): Buffer {
    this.#state = state;
    return this.#isLoggedIn ? this.#send(restoreSteps(state)) : emptyBuffer;
  }

  /** Takes the next bytes from PostgreSQL. */
  receive(chunk: Buffer): RestoreProgress {
    const send: Buffer[] = [];
    const messages = this.#reader.read(chunk);
    for (const [at, received] of messages.entries()) {
      const step = this.#receiveOne(received);
      if (step.kind === "ready") {
        const later = messages.slice(at + 1).map(({ type, body }) => message(type, body));
        return { ...step, rest: Buffer.concat([...later, this.#reader.rest]) };
      }
      if (step.kind === "failed") return step;
      send.push(step.send);
    }
    return { kind: "continues", send: Buffer.concat(send) };
  }

  #receiveOne(received: Message): RestoreProgress {
    const { type, body } = received;
    if (type === "E") {
      const { code, message: because } = errorIn(body);
      // The derived key was valid a moment ago.
      if (code === "28P01")
        return {
          kind: "failed",
          because: `${because}: the password has expired or changed`,
          isRetryable: false,
        };
      // Class 57: the server is starting or stopping. 53300: it has too many connections.
      const isRetryable = /^57|^53300/.test(code);
      if (isRetryable || this.#steps.length === 0) return { kind: "failed", because, isRetryable };
    }
    if (type === "S") {
      const [name = "", value = ""] = textsIn(body);
      this.#settings.set(name, value);
    } else if (type === "R" && !this.#isLoggedIn) return this.#authenticate(received);
    else if (type === "Z") {
      if (this.#isLoggedIn) return this.#endStep();
      this.#isLoggedIn = true;
      return {
        kind: "continues",
        send: this.#state === null ? emptyBuffer : this.#send(restoreSteps(this.#state)),
      };
    } else if (this.#isLoggedIn) this.#response.push(received);
    return { kind: "continues", send: emptyBuffer };
  }

  #endStep(): RestoreProgress {
    const result = this.#steps.shift()?.check(this.#response);
    this.#response = [];
    if (result?.kind === "failed") return { ...result, isRetryable: false };
    if (result?.kind === "follow-up") return { kind: "continues", send: this.#send([result.step]) };
    if (result === undefined || this.#steps.length > 0) return { kind: "continues", send: emptyBuffer };
    return { kind: "ready", settings: this.#settings, rest: emptyBuffer };
  }

  #send(steps: readonly RestoreStep[]): Buffer {
    this.#steps.push(...steps);
    return Buffer.concat(steps.flatMap(({ messages }) => [...messages, message("S")]));
  }

  #authenticate(request: Message): RestoreProgress {
    try {
      return { kind: "continues", send: this.#login.respond(request) ?? emptyBuffer };
    } catch (error) {
      return { kind: "failed", because: (error as Error).message, isRetryable: false };
    }
  }
}
