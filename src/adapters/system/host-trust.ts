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

const dueEveryMs = 60_000;

export class HostTrust {
  readonly live = new LiveTrust(null);
  readonly folder: string;
  readonly #wish: LeafRequest;
  readonly #note: (text: string) => void;
  #marks = "";
  #lookedAt = Number.NEGATIVE_INFINITY;
  /** The last error, so that it is logged only once. */
  #trouble = "";
  /** Whether saving the marker file that requires TLS has failed. */
  #isUnsaved = false;

  private constructor(folder: string, wish: LeafRequest, note: (text: string) => void) {
    this.folder = folder;
    this.#wish = wish;
    this.#note = note;
  }

  /** Rejects with HOLDFAST_SECRET_INVALID if there is a trust directory and nothing in it for this process. */
  static async open(folder: string, wish: LeafRequest, note: (text: string) => void): Promise<HostTrust> {
    const trust = new HostTrust(folder, wish, note);
    await trust.#read();
    trust.live.isRequired = isTlsRequired(folder);
    return trust;
  }

  /**
   * Reloads changed files, and renews if due. Never rejects: unusable files leave the current credentials in
   * use.
   */
  async look(): Promise<void> {
    const marks = await this.#marksNow();
    if (marks === this.#marks && performance.now() < this.#lookedAt + dueEveryMs) return;
    try {
      await this.#read();
      this.#trouble = "";
    } catch (error) {
      const { message } = error as Error;
      if (message !== this.#trouble) this.#note(message);
      this.#trouble = message;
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
        this.#note(
          `plain text is ${what}, but this state could not be saved for the next start: ${(error as Error).message}`,
        );
      this.#isUnsaved = true;
      return;
    }
    this.#isUnsaved = false;
    if (isNew)
      this.#note(
        isRequired
          ? "every process uses TLS: plain text is refused from now on"
          : "a process no longer uses TLS: plain text is accepted again",
      );
  }

  async #read(): Promise<void> {
    this.#lookedAt = performance.now();
    // Take the stamps first, so that the next check detects a change during this one.
    this.#marks = await this.#marksNow();
    const credentials = await openCredentials(this.folder, this.#wish);
    const { texts } = this.live.credentials ?? {};
    if (JSON.stringify(texts) === JSON.stringify(credentials?.texts)) return;
    this.live.replace(credentials);
  }

  async #marksNow(): Promise<string> {
    const names = [...Object.values(trustFiles), leafFileOf(this.#wish.identity)];
    const found = await Promise.all(names.map((name) => stat(join(this.folder, name)).catch(() => null)));
    return found.map((one) => `${one?.ino} ${one?.mtimeMs}`).join();
  }
}
