/** Writes a primary's dirty buffers before a planned stop, so that little is left to write while clients wait. */
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../../core/model/error-code.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { StallDetector } from "../../../host/stall.ts";
import type { Checkpoints } from "../../../ports/database.ts";
import { AuxiliaryProcess } from "./process/activity.ts";
import type { Server } from "./server.ts";

/** How long one `flush` call waits. Meanwhile the agent runs no other operation, such as a change of the commit quorum. */
const waitPerCallMs: SpanMs = 1000;
const stalledAfterMs: SpanMs = 30_000;
/** A run that was not polled for this long belongs to a cancelled stop, and is discarded. */
const resultTtlMs: SpanMs = 10_000;
/** Checkpoints are repeated until one is shorter than this. */
const shortMs: SpanMs = 1000;
/** The duration of a smaller checkpoint is the disk's latency, which another one would not reduce. */
const smallBytes = 16 * 2 ** 20;
/** If a checkpoint takes more than this share of the previous one, clients dirty buffers about as fast as the disk writes them. */
const shrinkRatio = 0.8;
const roundsMax = 10;

type Result = Awaited<ReturnType<Checkpoints["flush"]>>;

interface Run {
  readonly result: Promise<Result>;
  readonly stall: StallDetector;
  readonly controller: AbortController;
  polledAt: InstantMs;
}

export class MemberCheckpoints implements Checkpoints {
  readonly #server: Server;
  readonly #checkpointer: AuxiliaryProcess;
  #run: Run | null = null;

  constructor(server: Server) {
    this.#server = server;
    this.#checkpointer = new AuxiliaryProcess(server.dataDir, "checkpointer");
  }

  async flush(): Promise<Result> {
    if (this.#run && this.#run.polledAt + resultTtlMs < performance.now()) this.close();
    this.#run ??= this.#start();
    const run = this.#run;
    run.polledAt = performance.now();
    const result = await Promise.race([run.result, sleep(waitPerCallMs, null, { ref: false })]);
    if (result === null && !run.stall.isStalled()) return { kind: "succeeded", isDone: false };
    this.close();
    return (
      result ?? { kind: "failed", because: `the checkpoint made no progress for ${stalledAfterMs / 1000} s` }
    );
  }

  close(): void {
    this.#run?.controller.abort();
    this.#run = null;
  }

  #start(): Run {
    const controller = new AbortController();
    const result = this.#checkpointUntilShort(controller.signal).then<Result, Result>(
      () => ({ kind: "succeeded", isDone: true }),
      (error) => ({ kind: "failed", because: `checkpoint: ${messageOf(error)}` }),
    );
    return {
      result,
      controller,
      stall: new StallDetector(stalledAfterMs, this.#server.progress.read),
      polledAt: 0,
    };
  }

  async #checkpointUntilShort(signal: AbortSignal): Promise<void> {
    let previousMs = Number.POSITIVE_INFINITY;
    for (let round = 0; round < roundsMax; round++) {
      const [startedAt, bytesBefore] = [performance.now(), this.#writtenBytes()];
      await this.#server.checkpoint(signal);
      const tookMs = performance.now() - startedAt;
      if (
        tookMs < shortMs ||
        this.#writtenBytes() - bytesBefore < smallBytes ||
        shrinkRatio * previousMs < tookMs
      )
        return;
      previousMs = tookMs;
    }
  }

  /** The bytes that the checkpointer has written, or NaN if that is unknown. */
  #writtenBytes(): number {
    return Number(/^wchar: (\d+)/m.exec(this.#checkpointer.read("io"))?.[1]);
  }
}
