/** Runs production edges, outcome tracking and alert rules on virtual time, in front of a scripted service. Only sockets are replaced. */
import { Readable } from "node:stream";
import type { AlertRecord, NotificationMessage, Notifier } from "../../../src/core/model/notification.ts";
import { Random } from "../../../src/core/model/primitives/random.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Service } from "../../../src/core/model/topology.ts";
import { hasLastedLongEnough, markedSent, nextAlertStep } from "../../../src/core/review/alert.ts";
import { type Watched, watch } from "../../../src/core/review/changes.ts";
import { emptyLedger } from "../../../src/core/review/outcomes/ledger.ts";
import { OutcomeTracker } from "../../../src/core/review/outcomes/tracker.ts";
import { classOf } from "../../../src/core/traffic/classes.ts";
import type { Responder } from "../../../src/edge/clients/responder.ts";
import { Exchange } from "../../../src/edge/requests/exchange.ts";
import { outcomesIn } from "../../../src/edge/telemetry/outcomes.ts";
import type { Upstream } from "../../../src/edge/upstreams/upstream.ts";
import { compile, facts, topology } from "../../core/traffic/tables.ts";
import { seen } from "../../features/plans/decisions/seen.ts";
import type { Instance } from "../traffic/healthy/application.ts";
import { edgeIn } from "../traffic/healthy/edges.ts";
import { Network } from "../traffic/healthy/network.ts";
import { VirtualTime } from "../traffic/healthy/virtual-time.ts";

export interface Reply {
  readonly status?: number;
  /** When the headers are sent. */
  readonly afterMs?: number;
  /** A streamed body of this type, which finishes or breaks off after `forMs`. */
  readonly body?: { readonly type: string; readonly forMs: number; readonly breaksOff?: true };
}

/** A group of clients. Before `changeAtMs`, the service responds to them at once, unless `before` is set. */
export interface Load {
  /** The pause between requests. With `workers`, each worker sends its next request after a response instead. */
  readonly everyMs?: number;
  readonly workers?: number;
  readonly fromMs?: number;
  readonly untilMs?: number;
  readonly region?: "west" | "central";
  /** Default: 50 addresses in turn. */
  readonly address?: string;
  readonly method?: "GET" | "POST";
  readonly path?: string;
  readonly accept?: string;
  readonly givesUpAfterMs?: number;
  /** The request has a streamed body, which makes progress for this long. */
  readonly uploadMs?: number;
  readonly before?: Reply;
  readonly after?: Reply | ((count: number, sinceChangeMs: number) => Reply);
}

export interface Situation {
  readonly loads: readonly Load[];
  readonly service?: Partial<Service>;
  /** The level that an operator orders at `changeAtMs`. */
  readonly level?: number;
  /** Changes the status from `changeAtMs` on. */
  readonly view?: (view: StatusView, sinceChangeMs: number) => Partial<StatusView>;
}

export const changeAtMs = 60_000;
const startedAt = Date.UTC(2027, 0, 1);
const regions = ["west", "central"] as const;
const pager: Notifier = { name: "on-call", urgency: "page", to: { kind: "webhook" } as Notifier["to"] };

/** Returns the pager's notifications, with their times counted from the change. */
export async function notificationsIn(situation: Situation, forMs: number) {
  using time = new VirtualTime(new Random(1, "pager"));
  const base = topology.services[0] as Service;
  const endpoints = base.endpoints.filter(({ region }) => region !== "east");
  const service = { ...base, endpoints, ...situation.service };
  const edges = startEdges(service, situation, time);
  for (const load of situation.loads) startLoad(load, edges[regions.indexOf(load.region ?? "west")]!, time);

  const tracker = new OutcomeTracker({ kind: "http", ...service }, emptyLedger());
  const sent: (Pick<NotificationMessage, "about" | "title"> & { readonly atMs: number })[] = [];
  let watched: Watched | null = null;
  let record: AlertRecord | null = null;
  repeat(time, 2000, 2000, () => {
    const now = { at: time.now, wall: startedAt + time.now };
    for (const [index, region] of regions.entries()) {
      const counters = outcomesIn(edges[index]!.metrics.read());
      tracker.add({ edge: region, boot: "1", uptimeMs: time.now, counters }, region, counters[0], now);
    }
    if (time.now % 10_000 === 0) tracker.evaluateBudget(now.wall);
    const view = viewOf(situation, tracker.view(now), edges[0]!, time.now - changeAtMs);
    watched = watch(watched, view, now.wall).next;
    const activeConditions = [...watched.activeConditions.values()].filter(({ condition, since }) =>
      hasLastedLongEnough(condition, now.wall - since),
    );
    const step = nextAlertStep(record, {
      now: now.wall,
      self: "west",
      activeConditions,
      view,
      notifiers: [pager],
      link: "",
    });
    record = step.record ?? record;
    for (const { notice } of step.due) {
      sent.push({ about: notice.about, title: notice.title, atMs: time.now - changeAtMs });
      record = markedSent(record!, pager.name, record!.told[pager.name]!.number);
    }
  });
  await time.runUntil(() => changeAtMs + forMs <= time.now);
  return sent;
}

type Edge = ReturnType<typeof edgeIn>;
type Subject = ReturnType<OutcomeTracker["view"]>;

function viewOf(
  situation: Situation,
  subject: Subject,
  { backends }: Edge,
  sinceChangeMs: number,
): StatusView {
  const healthy = seen({});
  const { level = 0, mode } = backends.find("orders", "/")!.route;
  const order = level === 0 ? null : { level, number: 1, by: "ana", why: "", at: 0, forMs: 0, ended: null };
  const view = {
    ...healthy,
    services: [{ ...healthy.services[0]!, name: subject.name, level, mode, order }],
    outcomes: { subjects: [subject], checks: [], unmeasured: [] },
  };
  return sinceChangeMs < 0 ? view : { ...view, ...situation.view?.(view, sinceChangeMs) };
}

function startEdges(service: Service, { level = 0 }: Situation, time: VirtualTime): readonly Edge[] {
  // Health checks and liveness probes always pass.
  const instances = service.endpoints.map(({ url }) => ({
    url,
    isListening: true,
    roundTripMs: () => 1,
    send: (_from: number, _request: null, respond: () => void) => time.after(1, respond),
  }));
  const network = new Network(instances as unknown as Instance[], time);
  const edges = regions.map((region) => edgeIn(region));
  let table: ReturnType<typeof compile> | null = null;
  const publish = (ordered: number) => {
    table = compile({
      topology: { ...topology, services: [service] },
      facts: { ...facts, levels: { orders: ordered } },
      previous: table,
    });
    for (const [index, { backends }] of edges.entries()) {
      backends.applyTable(table);
      for (const upstream of backends.upstreams) {
        network.connect(index, upstream);
        followScript(upstream, time);
      }
    }
  };
  publish(0);
  if (0 < level) time.after(changeAtMs, () => publish(level));
  return edges;
}

function followScript({ pool }: Upstream, time: VirtualTime): void {
  pool.send = (receiver) => {
    const { reply, uploadMs } = receiver.request as unknown as { reply: Reply; uploadMs: number };
    const { status = 200, afterMs = 5, body } = reply;
    const uploadedAt = time.now + uploadMs;
    let isOpen = true;
    receiver.sent({
      abandon() {
        isOpen = false;
      },
      resume: () => undefined,
      hasProgressed: () => time.now < uploadedAt,
      isWaitingForClient: false,
    });
    time.after(uploadMs + afterMs, () => {
      if (!isOpen) return;
      pool.onResponse();
      const framing = { contentLength: body ? null : 0, chunked: body !== undefined };
      const headers = body ? ["content-type", body.type] : [];
      receiver.head({ status, headers, hint: "none", keepAlive: true, keepAliveMs: null, ...framing });
      time.after(body?.forMs ?? 0, () => isOpen && (body?.breaksOff ? receiver.failed() : receiver.end()));
    });
  };
}

function startLoad(load: Load, { backends, context }: Edge, time: VirtualTime): void {
  const { fromMs = 0, untilMs = Number.POSITIVE_INFINITY, method = "GET", path = "/", before = {} } = load;
  const { after = before } = load;
  let count = 0;
  const send = (onDone: () => void) => {
    if (untilMs <= time.now) return;
    const sinceChangeMs = time.now - changeAtMs;
    const client = load.address ?? `10.0.0.${count % 50}`;
    const reply =
      sinceChangeMs < 0 ? before : typeof after === "function" ? after(count, sinceChangeMs) : after;
    count++;
    const headers = ["accept", load.accept ?? "*/*"];
    const body = load.uploadMs === undefined ? null : new Readable();
    const upstream = { method, path, headers, body, bodyLength: null, reply, uploadMs: load.uploadMs ?? 0 };
    const safe = method === "GET";
    const request = { upstream, host: "orders", requestId: "", safe, idempotent: safe, client };
    const done = () => {
      if (timeout) timeout.run = null;
      time.after(1, onDone);
    };
    const responder = { respond: done, begin() {}, end: done, destroy: done } as unknown as Responder;
    const timeout =
      load.givesUpAfterMs === undefined
        ? null
        : time.after(load.givesUpAfterMs, () => {
            responder.onAbort?.();
            done();
          });
    const backend = backends.find("orders", path)!;
    const trafficClass = classOf(backend.route.classes, upstream);
    const untraced = { ...request, caller: null, call: null, record: null, span: null };
    new Exchange(context, backend, untraced, trafficClass, responder).proceed();
  };
  const work = () => send(work);
  for (let worker = 0; worker < (load.workers ?? 0); worker++) time.after(fromMs, work);
  if (load.everyMs !== undefined) repeat(time, fromMs, load.everyMs, () => send(() => undefined));
}

function repeat(time: VirtualTime, firstMs: number, everyMs: number, run: () => void): void {
  const tick = () => {
    run();
    time.after(everyMs, tick);
  };
  time.after(firstMs, tick);
}
