/**
 * Keeps a running process's certificate valid: reloads the trust directory when it changes, and renews in
 * time.
 */
import { existsSync, rmSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { LiveTrust } from "../../host/trust/live-trust.ts";
import type { LeafRequest } from "./certificate-authority.ts";
import { isTlsRequired, leafFileOf, openCredentials, requiredFile, trustFiles } from "./trust-directory.ts";

const renewalCheckMs = 60_000;

export class HostTrust {
  readonly live = new LiveTrust(null);
  readonly folder: string;
  readonly #request: LeafRequest;
  readonly #log: (text: string) => void;
  #fileStamps = "";
  #checkedAt = Number.NEGATIVE_INFINITY;
  /** The last error, so that it is logged only once. */
  #lastError = "";
  /** Whether saving the marker file that requires TLS has failed. */
  #isUnsaved = false;

  private constructor(directory: string, request: LeafRequest, log: (text: string) => void) {
    this.folder = directory;
    this.#request = request;
    this.#log = log;
  }

  /** Rejects with HOLDFAST_SECRET_INVALID if there is a trust directory and nothing in it for this process. */
  static async open(
    directory: string,
    request: LeafRequest,
    log: (text: string) => void,
  ): Promise<HostTrust> {
    const trust = new HostTrust(directory, request, log);
    await trust.#read();
    trust.live.isRequired = isTlsRequired(directory);
    return trust;
  }

  /**
   * Reloads changed files, and renews if due. Never rejects: unusable files leave the current credentials in
   * use.
   */
  async look(): Promise<void> {
    const fileStamps = await this.#readFileStamps();
    // By the wall clock, so that a step in either direction causes a check.
    if (fileStamps === this.#fileStamps && Math.abs(Date.now() - this.#checkedAt) < renewalCheckMs) return;
    try {
      await this.#read();
      this.#lastError = "";
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#lastError) this.#log(message);
      this.#lastError = message;
    }
  }

  /**
   * Sets whether TLS is required. Takes effect immediately, and is saved as soon as possible. Never throws.
   */
  require(isRequired: boolean): void {
    if (this.live.credentials === null) return;
    if (isRequired === this.live.isRequired && !this.#isUnsaved) return;
    if (isRequired !== this.live.isRequired) {
      this.live.isRequired = isRequired;
      this.live.replace(this.live.credentials);
    }
    const path = join(this.folder, requiredFile);
    const isNew = isRequired !== existsSync(path);
    try {
      if (isNew && isRequired) replaceFile(path, "every process speaks TLS\n", 0o644);
      else if (isNew) rmSync(path, { force: true });
    } catch (error) {
      const what = isRequired ? "refused" : "accepted again";
      if (!this.#isUnsaved)
        this.#log(
          `plain text is ${what}, but this state could not be saved for the next start: ${(error as Error).message}`,
        );
      this.#isUnsaved = true;
      return;
    }
    this.#isUnsaved = false;
    if (isNew)
      this.#log(
        isRequired
          ? "every process uses TLS: plain text is refused from now on"
          : "a process no longer uses TLS: plain text is accepted again",
      );
  }

  async #read(): Promise<void> {
    this.#checkedAt = Date.now();
    // Take the stamps first, so that the next check detects a change during this one.
    this.#fileStamps = await this.#readFileStamps();
    const credentials = await openCredentials(this.folder, this.#request);
    const { texts } = this.live.credentials ?? {};
    if (JSON.stringify(texts) === JSON.stringify(credentials?.texts)) return;
    this.live.replace(credentials);
  }

  async #readFileStamps(): Promise<string> {
    const names = [...Object.values(trustFiles), leafFileOf(this.#request.identity)];
    const found = await Promise.all(names.map((name) => stat(join(this.folder, name)).catch(() => null)));
    return found.map((one) => `${one?.ino} ${one?.mtimeMs}`).join();
  }
}
