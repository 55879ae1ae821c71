/**
 * What the contract suite needs from a store adapter's test: an environment with a store, and ways to disrupt
 * it.
 */
import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import type { Store } from "../../src/ports/store.ts";
import { eventually as poll } from "../eventually.ts";

export interface StorePlace {
  /** Opens another client of the same store. */
  open(): Promise<Store>;
  /** How another process opens the store: the file URL of a module that exports `openStore(spec)`, and the spec as JSON. */
  readonly module: string;
  readonly spec: unknown;
  /** Once this resolves, the store is unresponsive for that long. `over` resolves when the outage has finished. */
  lose(forMs: number): Promise<{ readonly over: Promise<void> }>;
  /** Compacts all history up to now. */
  compact(): Promise<void>;
  remove(): Promise<void>;
}

export type ClientJob =
  /** Increments the counter at `key` `times` times, and its own share under `name`. Prints a line for each acknowledgement. */
  | { readonly kind: "count"; readonly key: string; readonly name: string; readonly times: number }
  /** Writes, rewrites and deletes records under `prefix`. Prints a line `{ change }` for each acknowledgement. */
  | { readonly kind: "write"; readonly prefix: string; readonly name: string; readonly times: number }
  /** Opens the store, reads, watches and closes it. The process must then exit by itself. */
  | { readonly kind: "open-and-close" };

export interface Client extends AsyncDisposable {
  /** JSON lines that it has printed. */
  readonly lines: readonly unknown[];
  /** The exit code, or null if a signal killed it. */
  readonly exit: Promise<number | null>;
  kill(): void;
}

/** Starts a process that uses the store of `place`, and exits when its standard input closes. */
export function startClient(place: StorePlace, job: ClientJob): Client {
  const script = new URL("./store-client.ts", import.meta.url).pathname;
  const child: ChildProcessByStdio<Writable, Readable, null> = spawn(
    process.execPath,
    [script, place.module, JSON.stringify(place.spec), JSON.stringify(job)],
    { stdio: ["pipe", "pipe", "inherit"] },
  );
  const lines: unknown[] = [];
  const reader = createInterface({ input: child.stdout });
  reader.on("line", (line) => lines.push(JSON.parse(line)));
  const exit = Promise.all([once(child, "exit"), once(reader, "close")]).then(
    ([[code]]) => code as number | null,
  );
  return {
    lines,
    exit,
    kill: () => child.kill("SIGKILL"),
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await exit;
    },
  };
}

/** Polls until `condition` holds, and rejects with `what` after the deadline. */
export async function eventually(
  what: string,
  condition: () => boolean | Promise<boolean>,
  withinMs = 30_000,
): Promise<void> {
  await poll(what, withinMs, condition, 2);
}
