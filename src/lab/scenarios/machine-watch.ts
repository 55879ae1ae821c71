/**
 * Measures stalls of the machine during a run. All regions of a lab share its disk and cores: when these stall, every etcd member
 * and every database stalls at the same moment, and a long gap shows a slow machine and not a slow failover.
 */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { programFile } from "../../host/program-file.ts";

export interface Stall {
  readonly at: InstantMs;
  readonly ms: SpanMs;
}

/** The longest stall of each kind, or null if not measured. */
export interface Stalls {
  /** Flushing one block to the lab's disk. */
  readonly disk: Stall | null;
  /** Delay in waking an otherwise idle thread. */
  readonly cpu: Stall | null;
}

export class MachineWatch implements AsyncDisposable {
  readonly #thread: Worker;
  #longest: Stalls = { disk: null, cpu: null };

  private constructor(path: string) {
    this.#thread = new Worker(programFile("src/lab/scenarios/machine-watch-thread.ts"), { workerData: path });
    this.#thread.on("message", ({ disk, cpu }: { readonly disk: Stall; readonly cpu: Stall }) => {
      this.#longest = { disk: longer(this.#longest.disk, disk), cpu: longer(this.#longest.cpu, cpu) };
    });
    // A disk that refuses writes affects all its users, and shows there. The values so far may miss the longest stall, so they
    // are dropped.
    this.#thread.on("error", () => {
      this.#longest = { disk: null, cpu: null };
    });
  }

  /** Keeps a file of one block in `folder`, which is removed with the lab. */
  static async start(folder: string): Promise<MachineWatch> {
    const watch = new MachineWatch(join(folder, `machine-watch-${randomUUID().slice(0, 8)}`));
    await once(watch.#thread, "online");
    return watch;
  }

  /** Since the start of the watch. */
  get longest(): Stalls {
    return this.#longest;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#thread.terminate();
  }
}

function longer(one: Stall | null, other: Stall): Stall {
  return one === null || one.ms < other.ms ? other : one;
}
