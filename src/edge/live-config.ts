/**
 * Watches the configuration file while the edge runs. Applies the changes that need no restart, and reports the others.
 * An invalid file changes nothing.
 */
import { stat } from "node:fs/promises";
import { type EdgeConfig, readConfig } from "./config.ts";
import { logEvent } from "./telemetry/process-log.ts";

/** Fields that are applied without a restart. */
const liveFields = [
  "tcp",
  "tcpReads",
  "tcpRoutes",
  "gates",
  "cache",
  "logs",
] as const satisfies readonly (keyof EdgeConfig)[];
export type LiveFields = Pick<EdgeConfig, (typeof liveFields)[number]>;

const checkEveryMs = 1000;

export interface ConfigView {
  /** Why the file, or a part of it, is not in effect; empty if everything except `needsRestart` is. */
  readonly problem: string;
  /** Changed fields that take effect at the next start. */
  readonly needsRestart: readonly string[];
}

export class LiveConfig {
  readonly #file: string;
  readonly #initial: EdgeConfig;
  readonly #apply: (next: LiveFields) => Promise<string>;
  #timer: NodeJS.Timeout | null = null;
  #reloading: Promise<void> | null = null;
  /** The file's fingerprint when it was last read. */
  #fingerprint = "";
  #live: LiveFields;
  /** Whether a part of `#live` could not be applied and must be retried. */
  #needsApply = false;
  view: ConfigView = { problem: "", needsRestart: [] };

  /** `initial`: the configuration at startup. `apply` applies changes, and resolves with an error message, or "" on success. */
  constructor(file: string, initial: EdgeConfig, apply: (next: LiveFields) => Promise<string>) {
    this.#file = file;
    this.#initial = initial;
    this.#live = initial;
    this.#apply = apply;
  }

  start(): void {
    this.#timer = setInterval(() => void this.reload(), checkEveryMs).unref();
  }

  reload(): Promise<void> {
    this.#reloading ??= this.#reloadIfChanged().finally(() => {
      this.#reloading = null;
    });
    return this.#reloading;
  }

  close(): void {
    if (this.#timer) clearInterval(this.#timer);
    this.#timer = null;
  }

  async #reloadIfChanged(): Promise<void> {
    // The synchronous read follows only after this asynchronous stat, so that a hung disk blocks no request.
    const fingerprint = await fingerprintOf(this.#file);
    if (this.#timer === null) return;
    const isNew = fingerprint !== "" && fingerprint !== this.#fingerprint;
    this.#fingerprint = fingerprint;
    if (isNew) this.#read();
    if (!this.#needsApply) return;
    const problem = await this.#apply(this.#live).catch((error: Error) => error.message);
    this.#needsApply = problem !== "";
    this.#setView({ ...this.view, problem });
  }

  #read(): void {
    let next: EdgeConfig;
    try {
      next = readConfig(this.#file);
    } catch (error) {
      // The cause may be in another file, such as the token file, so the next poll reads the configuration again.
      this.#fingerprint = "";
      this.#needsApply = false;
      return this.#setView({
        ...this.view,
        problem: `${(error as Error).message}; the edge keeps its current configuration`,
      });
    }
    const fields = Object.keys({ ...this.#initial, ...next }) as (keyof EdgeConfig)[];
    const isLive = (field: string) => (liveFields as readonly string[]).includes(field);
    const changed = liveFields.filter((field) => differs(this.#live, next, field));
    if (changed.length > 0) logEvent({ event: "configuration-changed", fields: changed });
    this.#live = next;
    this.#needsApply = true;
    const needsRestart = fields.filter((field) => !isLive(field) && differs(this.#initial, next, field));
    this.#setView({ ...this.view, needsRestart });
  }

  #setView(view: ConfigView): void {
    const before = this.view;
    this.view = view;
    if (view.problem !== "" && view.problem !== before.problem)
      logEvent({ event: "configuration-refused", because: view.problem });
    if (view.needsRestart.length > 0 && differs(before, view, "needsRestart"))
      logEvent({ event: "restart-needed", file: this.#file, fields: view.needsRestart });
  }
}

/** A fingerprint that changes with the file; empty if stat fails. */
async function fingerprintOf(file: string): Promise<string> {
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
