/** The benchmarks' interface to the open-loop client: what to send, and the outcome of each request. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

export interface Stream {
  /** All bytes of the request. */
  readonly request: string;
  readonly perSecond: number;
}

export interface LoadOrder {
  readonly host: string;
  readonly port: number;
  readonly streams: readonly Stream[];
  readonly forMs: number;
  /** After this time the client gives up, and records no response. */
  readonly timeoutMs: number;
  /** Default: 4000. */
  readonly connectionsMax?: number;
}

/**
 * Each array has one entry per request, in the order in which they were due. Times are relative to the start.
 */
export interface LoadResult {
  readonly stream: Uint8Array;
  readonly dueMs: Float64Array;
  /** Infinity: no connection was available to send it. */
  readonly sentMs: Float64Array;
  /** From when the request was due, not from when it was sent. Infinity: no response, or none in time. */
  readonly tookMs: Float64Array;
  /** 0: no response. */
  readonly status: Uint16Array;
  /** The number of attempts that the edge reports. */
  readonly tries: Uint16Array;
  count: number;
}

const program = fileURLToPath(new URL("./open-loop-client.ts", import.meta.url));

/** `core`: the core that the client is pinned to. */
export async function runLoad(order: LoadOrder, core?: string): Promise<LoadResult> {
  const pinned = core === undefined ? {} : { execPath: "taskset", execArgv: ["-c", core, process.execPath] };
  const child = fork(program, [], { serialization: "advanced", ...pinned });
  const failed = once(child, "exit").then(([code]) => {
    throw new Error(`the client ended with ${code} before it had a result`);
  });
  failed.catch(() => undefined);
  child.send(order);
  const [result] = (await Promise.race([once(child, "message"), failed])) as [LoadResult];
  return result;
}

/** A GET without a body. */
export function get(path: string, field = "x-bench: 1"): string {
  return `GET ${path} HTTP/1.1\r\nhost: bench.example\r\n${field}\r\n\r\n`;
}
