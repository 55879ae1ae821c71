/** A process's current TLS credentials, which can change while it runs. */
import type { Credentials } from "./credentials.ts";

export class LiveTrust {
  readonly #listeners = new Set<() => void>();
  #credentials: Credentials | null;
  /** Whether plain text is refused in both directions, because every process has TLS. */
  isRequired = false;

  /** `credentials` is null on a host without certificates, which uses plain text. */
  constructor(credentials: Credentials | null) {
    this.#credentials = credentials;
  }

  get credentials(): Credentials | null {
    return this.#credentials;
  }

  /** Open connections stay as they are. */
  replace(credentials: Credentials | null): void {
    this.#credentials = credentials;
    for (const listener of this.#listeners) listener();
  }

  /** Returns a function that removes the listener. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}
