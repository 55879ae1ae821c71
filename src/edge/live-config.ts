/**
 * Follows the configuration file while the edge runs: what can change without a restart does, and the rest is named.
 *
 * - A file that is not valid changes nothing.
 */
import { stat } from "node:fs/promises";
import { type EdgeConfig, readConfig } from "./config.ts";
import { announce } from "./telemetry/own-log.ts";

/** Taken without a restart. */
const liveFields = ["tcp", "tcpReads", "tcpRoutes", "gates"] as const satisfies readonly (keyof EdgeConfig)[];
export type LiveFields = Pick<EdgeConfig, (typeof liveFields)[number]>;

const lookEveryMs = 1000;

export interface ConfigView {
  /** Why the file, or a part of it, is not in effect; empty: it is, but for `needsRestart`. */
  readonly problem: string;
  /** Fields that have changed and count from the next start on. */
  readonly needsRestart: readonly string[];
}

export class LiveConfig {
  readonly #file: string;
  readonly #started: EdgeConfig;
  readonly #take: (next: LiveFields) => Promise<string>;
  #timer: NodeJS.Timeout | null = null;
  #looking: Promise<void> | null = null;
  /** Of the file when it was read last. */
  #mark = "";
  #live: LiveFields;
  /** Not all of `#live` could be taken: it is tried again. */
  #isUnfinished = false;
  view: ConfigView = { problem: "", needsRestart: [] };

  /** `started`: what the edge has read at its start. `take` resolves with what could not be changed yet; empty: nothing is left. */
  constructor(file: string, started: EdgeConfig, take: (next: LiveFields) => Promise<string>) {
    this.#file = file;
    this.#started = started;
    this.#live = started;
    this.#take = take;
  }

  start(): void {
    this.#timer = setInterval(() => void this.look(), lookEveryMs).unref();
  }

  look(): Promise<void> {
    this.#looking ??= this.#look().finally(() => {
      this.#looking = null;
    });
    return this.#looking;
  }

  close(): void {
    if (this.#timer) clearInterval(this.#timer);
    this.#timer = null;
  }

  async #look(): Promise<void> {
    // A disk that hangs stops no request: the file is read only when this has answered.
    const mark = await markOf(this.#file);
    if (this.#timer === null) return;
    const isNew = mark !== "" && mark !== this.#mark;
    this.#mark = mark;
    if (isNew) this.#read();
    if (!this.#isUnfinished) return;
    const problem = await this.#take(this.#live).catch((error: Error) => error.message);
    this.#isUnfinished = problem !== "";
    this.#tell({ ...this.view, problem });
  }

  #read(): void {
    let next: EdgeConfig;
    try {
      next = readConfig(this.#file);
    } catch (error) {
      // The reason may lie in another file, such as that of the token: the next look reads again.
      this.#mark = "";
      this.#isUnfinished = false;
      return this.#tell({ ...this.view, problem: `${(error as Error).message}; the edge goes on as it is` });
    }
    const fields = Object.keys({ ...this.#started, ...next }) as (keyof EdgeConfig)[];
    const isLive = (field: string) => (liveFields as readonly string[]).includes(field);
    const changed = liveFields.filter((field) => differs(this.#live, next, field));
    if (changed.length > 0) announce({ event: "configuration-changed", fields: changed });
    this.#live = next;
    this.#isUnfinished = true;
    const needsRestart = fields.filter((field) => !isLive(field) && differs(this.#started, next, field));
    this.#tell({ ...this.view, needsRestart });
  }

  #tell(view: ConfigView): void {
    const before = this.view;
    this.view = view;
    if (view.problem !== "" && view.problem !== before.problem)
      announce({ event: "configuration-refused", because: view.problem });
    if (view.needsRestart.length > 0 && differs(before, view, "needsRestart"))
      announce({ event: "restart-needed", file: this.#file, fields: view.needsRestart });
  }
}

/** Another one after each change; empty: it cannot be looked at. */
async function markOf(file: string): Promise<string> {
  try {
    const { ino, size, mtimeMs } = await stat(file);
    return `${ino} ${size} ${mtimeMs}`;
  } catch {
    return "";
  }
}

function differs<T>(a: T, b: T, field: keyof T): boolean {
  return JSON.stringify(a[field]) !== JSON.stringify(b[field]);
}
