/**
 * Watches the configuration file while the edge runs. Applies the changes that need no restart, and reports the others.
 * An invalid file changes nothing.
 */
import { stat } from "node:fs/promises";
import { type EdgeConfig, readConfig } from "./config.ts";
import { announce } from "./telemetry/own-log.ts";

/** Fields that are applied without a restart. */
const liveFields = ["tcp", "tcpReads", "tcpRoutes", "gates"] as const satisfies readonly (keyof EdgeConfig)[];
export type LiveFields = Pick<EdgeConfig, (typeof liveFields)[number]>;

const lookEveryMs = 1000;

export interface ConfigView {
  /** Why the file, or a part of it, is not in effect; empty if everything except `needsRestart` is. */
  readonly problem: string;
  /** Changed fields that take effect at the next start. */
  readonly needsRestart: readonly string[];
}

export class LiveConfig {
  readonly #file: string;
  readonly #started: EdgeConfig;
  readonly #take: (next: LiveFields) => Promise<string>;
  #timer: NodeJS.Timeout | null = null;
  #looking: Promise<void> | null = null;
  /** The file's fingerprint when it was last read. */
  #mark = "";
  #live: LiveFields;
  /** Whether a part of `#live` could not be applied and must be retried. */
  #isUnfinished = false;
  view: ConfigView = { problem: "", needsRestart: [] };

  /** `started`: the configuration at startup. `take` applies changes, and resolves with an error message, or "" on success. */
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
    // The synchronous read follows only after this asynchronous stat, so that a hung disk blocks no request.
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
      // The cause may be in another file, such as the token file, so the next poll reads the configuration again.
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

/** A fingerprint that changes with the file; empty if stat fails. */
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
