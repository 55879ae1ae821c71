/** Malicious clients against a running edge, many at once, each on connections of its own. */
import { connect } from "node:net";
import { Chance, type Malice, nextMalice } from "./malformed.ts";

/** How long the client stays while an edge waits for the rest of a truncated request. It also stays until the edge has served a later request. */
const waitMs = 100;
/** After the first response, the wait for responses to pipelined requests. */
const afterAnswerMs = 20;

export interface FuzzOrder {
  readonly port: number;
  readonly seed: number;
  readonly requests: number;
  /** The number of concurrent clients. */
  readonly clients: number;
  /** The run stops at this time, even if requests are left. */
  readonly forMs: number;
  readonly everyRequests: number;
  onProgress(sent: number): Promise<void> | void;
}

export interface Fuzzed {
  readonly requests: number;
  readonly connections: number;
  /** The first status of each connection, or `none` without a response. */
  readonly answers: Readonly<Record<string, number>>;
}

export async function fuzz(order: FuzzOrder): Promise<Fuzzed> {
  const chance = new Chance(order.seed);
  const answers: Record<string, number> = {};
  const until = performance.now() + order.forMs;
  let requests = 0;
  let connections = 0;
  let reported = 0;
  // On a starved machine no response arrives within `waitMs`, and only requests that were given up would be tested.
  let probing: Promise<unknown> | null = null;
  const hasCaughtUp = () =>
    (probing ??= probe(order.port).finally(() => {
      probing = null;
    }));
  const client = async (): Promise<void> => {
    while (requests < order.requests && performance.now() < until) {
      const malice = nextMalice(chance);
      requests += malice.requests;
      connections++;
      const answer = await commit(order.port, malice, hasCaughtUp);
      answers[answer] = (answers[answer] ?? 0) + 1;
      if (reported + order.everyRequests <= requests) {
        reported = requests;
        await order.onProgress(requests);
      }
    }
  };
  await Promise.all(Array.from({ length: order.clients }, client));
  return { requests, connections, answers };
}

/** Resolves with the first status, when the connection has closed. */
function commit(port: number, { pieces, end }: Malice, hasCaughtUp: () => Promise<unknown>): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect({ host: "127.0.0.1", port, noDelay: true });
    let status = "none";
    let timer = setTimeout(
      () => void hasCaughtUp().then(() => status === "none" && socket.destroy()),
      waitMs,
    );
    socket
      .on("data", (bytes) => {
        if (status === "none") status = bytes.toString("latin1", 9, 12);
        clearTimeout(timer);
        timer = setTimeout(() => socket.destroy(), afterAnswerMs);
      })
      .on("error", () => undefined)
      .on("close", () => {
        clearTimeout(timer);
        resolve(status);
      });
    for (const piece of pieces) socket.write(piece);
    if (end === "half") socket.end();
    if (end === "reset") socket.once("connect", () => setImmediate(() => socket.resetAndDestroy()));
  });
}

/** Resolves when the edge has served a well-formed request, or failed to for five seconds. */
function probe(port: number): Promise<unknown> {
  return new Promise((resolve) => {
    const socket = connect({ host: "127.0.0.1", port, timeout: 5000 });
    socket
      .on("timeout", () => socket.destroy())
      .on("error", () => undefined)
      .on("close", resolve)
      .resume();
    socket.write("GET / HTTP/1.1\r\nhost: fuzz\r\nconnection: close\r\n\r\n");
  });
}
