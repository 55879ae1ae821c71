/** The lab's HTTP server for drills. One drill runs at a time, and each ends by itself. */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { DrillBody } from "../core/model/review/drill.ts";
import { regionOf, type Topology } from "../core/model/topology.ts";
import { version } from "../core/model/version.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { isSameToken } from "../host/token.ts";
import { runFault, untilRedundant } from "./drill.ts";
import { type FaultName, faultDurationMs, faultTexts, isFault } from "./faults.ts";
import { whyDiskCannotHang } from "./hung-disk.ts";
import { dataStoreName } from "./layout.ts";
import type { Observer } from "./observer.ts";
import type { World } from "./world.ts";

export interface DrillView {
  readonly id: number;
  readonly fault: FaultName;
  readonly region: string;
  readonly forMs: number;
  readonly status: "running" | "succeeded" | "failed";
  /** What the drill is waiting for, or why it failed. */
  readonly detail: string;
  readonly epochBefore: number;
  readonly epochAfter: number | null;
  /** The time from the fault to the commit of another primary, or null if the primary did not move. */
  readonly committedAfterMs: number | null;
  /** From the fault until all standbys stream again. */
  readonly wholeAfterMs: number | null;
}

export interface ControlParts {
  readonly world: World;
  readonly observer: Observer;
  readonly topology: Topology;
  readonly token: string;
  readonly signal: AbortSignal;
  readonly reportProgress: (text: string) => void;
}

const bodyMaxBytes = 4096;
const forMaxMs = 3_600_000;

export class DrillControl {
  #drills: DrillView[] = [];
  #parts: ControlParts | null = null;
  readonly #server: Server;

  constructor() {
    this.#server = createServer((request, response) => void this.#handle(request, response));
  }

  /** Resolves with its URL. The server refuses drills until `serve` is called. */
  async listen(): Promise<string> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen(0, "127.0.0.1", resolve);
    });
    return `http://127.0.0.1:${(this.#server.address() as { port: number }).port}`;
  }

  serve(parts: ControlParts): void {
    this.#parts = parts;
  }

  /** Begins a drill, or returns why it cannot. */
  begin(fault: string, region: string | null, forMs: number | null): DrillView | string {
    const parts = this.#parts;
    if (!parts) return "the lab is still starting";
    if (!isFault(fault)) return `no fault ${fault}; known faults: ${Object.keys(faultTexts).join(", ")}`;
    if (this.#drills.some((drill) => drill.status === "running"))
      return "another drill is running; wait until it ends";
    const lease = parts.observer.seen.leases.get(dataStoreName);
    if (!lease) return "there is no primary yet";
    const [dataStore] = parts.topology.dataStores;
    const primaryRegion = (dataStore && regionOf(dataStore, lease.holder)) ?? "";
    const where = region ?? primaryRegion;
    const regions = parts.world.layout.regions.map((one) => one.name);
    if (!regions.includes(where)) return `no region ${where}; known regions: ${regions.join(", ")}`;
    const noDisk = fault === "disk-hang" ? whyDiskCannotHang(parts.world.region(where)) : null;
    if (noDisk !== null) return noDisk;
    const durationMs = forMs ?? faultDurationMs[fault];
    if (!(0 <= durationMs && durationMs <= forMaxMs))
      return `a drill lasts at most an hour, not ${durationMs} ms`;
    const drill: DrillView = {
      id: this.#drills.length + 1,
      fault,
      region: where,
      forMs: durationMs,
      status: "running",
      detail: faultTexts[fault],
      epochBefore: lease.epoch,
      epochAfter: null,
      committedAfterMs: null,
      wholeAfterMs: null,
    };
    this.#drills.push(drill);
    void this.#run(parts, drill);
    return drill;
  }

  get(id: number): DrillView | null {
    return this.#drills.find((drill) => drill.id === id) ?? null;
  }

  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }

  async #run(parts: ControlParts, drill: DrillView): Promise<void> {
    const update = (change: Partial<DrillView>) => {
      this.#drills = this.#drills.map((one) => (one.id === drill.id ? { ...one, ...change } : one));
    };
    parts.reportProgress(`drill ${drill.id}: ${drill.fault} in ${drill.region}: ${faultTexts[drill.fault]}`);
    const at = Date.now();
    try {
      const { injection } = await runFault(
        { ...parts, fault: drill.fault },
        drill.region,
        drill.forMs,
        drill.epochBefore,
      );
      const turn = parts.observer.turns.find(
        (one) =>
          one.at > injection.at && one.record.phase === "committed" && one.record.epoch > drill.epochBefore,
      );
      update({
        detail: "the fault is over; waiting until every standby streams",
        committedAfterMs: turn ? turn.at - injection.at : null,
      });
      await untilRedundant(parts.observer, parts.topology, 120_000, parts.signal);
      const epochAfter = parts.observer.seen.leases.get(dataStoreName)?.epoch ?? null;
      update({
        status: "succeeded",
        detail: "every standby streams again",
        epochAfter,
        wholeAfterMs: monotonicNow() - injection.at,
      });
      await recordDrill(parts, this.get(drill.id) ?? drill, at);
      parts.reportProgress(`drill ${drill.id}: every standby streams again`);
    } catch (error) {
      update({ status: "failed", detail: (error as Error).message });
      if (!parts.signal.aborted) await recordDrill(parts, this.get(drill.id) ?? drill, at);
      parts.reportProgress(`drill ${drill.id} failed: ${(error as Error).message}`);
    }
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const send = (status: number, body: object) => {
      response.writeHead(status, { "content-type": "application/json" });
      response.end(`${JSON.stringify(body)}\n`);
    };
    const parts = this.#parts;
    const token = /^Bearer (.+)$/.exec(request.headers.authorization ?? "")?.[1] ?? "";
    if (!parts) return send(503, { detail: "the lab is still starting" });
    if (!isSameToken(token, parts.token)) return send(401, { detail: "the bearer token is wrong" });
    if (request.method === "GET") {
      const drill = this.get(Number(/^\/v1\/drills\/(\d+)$/.exec(request.url ?? "")?.[1] ?? -1));
      return drill ? send(200, drill) : send(404, { detail: "no such drill" });
    }
    if (request.method !== "POST" || request.url !== "/v1/drills")
      return send(404, { detail: "known requests: POST /v1/drills and GET /v1/drills/ID" });
    try {
      const body = (await readJson(request)) as {
        fault?: string;
        region?: string | null;
        forMs?: number | null;
      };
      const begun = this.begin(String(body.fault), body.region ?? null, body.forMs ?? null);
      return typeof begun === "string" ? send(409, { detail: begun }) : send(202, begun);
    } catch (error) {
      return send(400, { detail: (error as Error).message });
    }
  }
}

/** Records the drill with the lab's agents. It has no objectives, because client impact is not measured. */
async function recordDrill(
  { observer, reportProgress }: ControlParts,
  drill: DrillView,
  at: number,
): Promise<void> {
  const { fault, region, status, detail, epochBefore, committedAfterMs, wholeAfterMs } = drill;
  const change = [...observer.seen.incidents.values()]
    .filter(({ epoch }) => epochBefore < epoch)
    .sort((a, b) => a.epoch - b.epoch)[0];
  const moment = (atMs: number | null, what: string) =>
    atMs === null ? [] : [{ atMs: Math.round(atMs), who: "drill", what }];
  const body: DrillBody = {
    at,
    failure: fault,
    text: `${region}: ${faultTexts[fault]}`,
    outcome: status === "succeeded" ? "done" : "missed",
    problems: status === "succeeded" ? [] : [detail.slice(0, 300)],
    objectives: [],
    detectedMs: change?.chronicle.t1Detected ?? null,
    recoveredMs: change?.chronicle.t5Writable ?? committedAfterMs,
    events: [
      ...moment(0, `${fault} in ${region}`),
      ...moment(committedAfterMs, "another primary is committed"),
      ...moment(wholeAfterMs, "every standby streams again"),
    ],
    version,
    report: "",
  };
  await observer
    .file(body)
    .catch((error: Error) => reportProgress(`the drill could not be recorded: ${error.message}`));
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  let text = "";
  for await (const chunk of request) {
    text += String(chunk);
    if (text.length > bodyMaxBytes) throw new Error(`the body has more than ${bodyMaxBytes} bytes`);
  }
  return JSON.parse(text);
}
