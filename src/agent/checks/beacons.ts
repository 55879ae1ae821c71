/**
 * Measures the links between regions: each agent sends a small datagram to every other one at least twice a second, to the port of its API.
 *
 * Each datagram contains what its sender hears from the others, so every agent knows the whole matrix, even without the control store.
 * The distances decide where requests are served, and lasting loss can move the primary. No lease depends on either.
 *
 * The same socket carries the direct heartbeats of lease holders.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { z } from "zod";
import type { HostName } from "../../core/model/id.ts";
import type { DirectHeartbeat } from "../../core/model/record.ts";
import type { LinkView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import {
  beaconPauseMs,
  distanceOf,
  hasScatteredLoss,
  judgeLinks,
  type LinkMeasurements,
  linkName,
  measureLink,
  recentDrops,
  recordBeacon,
  type Trace,
} from "../../core/observe/links.ts";
import { readAs } from "../../host/files/read-as.ts";
import { localHost } from "../../host/network/nat.ts";
import type { Clock } from "../../ports/clock.ts";
import { sleep } from "../../runtime/waiting.ts";

export interface BeaconsOptions {
  readonly region: HostName;
  /** A new value at each start. */
  readonly boot: string;
  readonly agents: Readonly<Record<HostName, Address>>;
  /** The shared tokens: the agent sends the first, and accepts any of them during a rotation. Called each time. */
  readonly tokens: () => readonly string[];
  readonly clock: Clock;
}

/**
 * Returns the time since a region's last beacon. Returns null if none ever arrived (a firewall), or if its
 * agent announced a shutdown.
 */
export type Silence = (host: HostName) => SpanMs | null;

/** Older rows are stale. */
const rowMaxAgeMs = 5000;
/** Longer round trips are not measured. */
const sentKept = 64;
const sealBytes = 16;
const stopNoticeTimeoutMs = 100;

const beacon = z.object({
  from: z.string(),
  boot: z.string(),
  number: z.number().int().nonnegative(),
  /** The last beacon that the sender received from each agent, and its age. */
  heard: z.record(z.string(), z.object({ number: z.number(), boot: z.string(), agoMs: z.number() })),
  hears: z.record(z.string(), z.object({ lostPercent: z.number(), roundTripMs: z.number().nullable() })),
  /** The agent stops cleanly, such as for an upgrade. */
  stops: z.boolean().optional(),
});
type Beacon = z.infer<typeof beacon>;

const datagram = z.union([
  z.object({
    from: z.string(),
    heartbeat: z.object({
      kind: z.enum(["request", "acknowledgement"]),
      boot: z.string(),
      id: z.number(),
      epochs: z.record(z.string(), z.number()),
      isStarved: z.boolean().optional(),
    }),
  }),
  beacon,
]);

export class Beacons {
  onHeartbeat: (from: HostName, heartbeat: DirectHeartbeat) => void = () => {};
  readonly #options: BeaconsOptions;
  readonly #traces = new Map<HostName, Trace>();
  readonly #rows = new Map<HostName, { readonly hears: LinkMeasurements; readonly at: InstantMs }>();
  readonly #sentAt = new Map<number, InstantMs>();
  #socket: Socket | null = null;
  #stopSending = () => {};
  /** For each region, the boot ID of the agent that announced its shutdown. */
  readonly #stopped = new Map<HostName, string>();
  #number = 0;
  #bad: ReadonlySet<string> = new Set();

  constructor(options: BeaconsOptions) {
    this.#options = options;
  }

  /** If the socket cannot listen, `onError` gets the reason. There is then no link matrix, and no short deadline. */
  start(at: Address, onError: (because: string) => void): void {
    const socket = createSocket(at.host.includes(":") ? "udp6" : "udp4");
    this.#socket = socket;
    socket.on("error", (error) => onError(error.message));
    socket.on("message", (bytes) => this.#hear(bytes));
    const sendSoon = () => {
      this.#stopSending = this.#options.clock.after(beaconPauseMs(this.view()), () => {
        sendSoon();
        void this.#send();
      });
    };
    socket.bind({ address: localHost(at.host), port: at.port }, sendSoon);
  }

  sendHeartbeat(hosts: readonly HostName[], heartbeat: DirectHeartbeat): void {
    void this.#sendTo(hosts, JSON.stringify({ from: this.#options.region, heartbeat }));
  }

  /** Every known link, from the latest report of each listener. */
  view(): readonly LinkView[] {
    const now = this.#options.clock.now();
    const rows = new Map<HostName, LinkMeasurements>([[this.#options.region, this.#hearings(now)]]);
    for (const [region, { hears, at }] of this.#rows) if (now - at < rowMaxAgeMs) rows.set(region, hears);
    const links = judgeLinks(rows, this.#bad);
    this.#bad = new Set(links.filter(({ isBad }) => isBad).map(linkName));
    return links;
  }

  hasScatteredLoss(): boolean {
    return [...this.#traces.values()].some(hasScatteredLoss);
  }

  recentDropsFrom(host: HostName): readonly InstantMs[] {
    const trace = this.#traces.get(host);
    return trace ? recentDrops(trace, this.#options.clock.now()) : [];
  }

  distances(): ReadonlyMap<HostName, SpanMs> {
    const distances = new Map<HostName, SpanMs>();
    for (const [host, trace] of this.#traces) {
      const ms = distanceOf(trace);
      if (ms !== null) distances.set(host, ms);
    }
    return distances;
  }

  readonly silence: Silence = (host) => {
    const trace = this.#traces.get(host);
    if (trace === undefined || this.#stopped.get(host) === trace.boot) return null;
    return this.#options.clock.now() - trace.lastAt;
  };

  /** Tells the others that this agent stops. Resolves when the port is free. */
  async close(): Promise<void> {
    this.#stopSending();
    const socket = this.#socket;
    if (socket === null) return;
    // An unresolvable host name must not keep the port open.
    await Promise.race([this.#send({ stops: true }), sleep(this.#options.clock, stopNoticeTimeoutMs)]);
    this.#socket = null;
    await socket[Symbol.asyncDispose]();
  }

  #hearings(now: InstantMs): LinkMeasurements {
    return Object.fromEntries([...this.#traces].map(([region, trace]) => [region, measureLink(trace, now)]));
  }

  /** Resolves when all datagrams have been sent. */
  #send(more: Pick<Beacon, "stops"> = {}): Promise<unknown> {
    const { region, boot, agents, clock } = this.#options;
    const now = clock.now();
    const number = this.#number++;
    this.#sentAt.set(number, now);
    this.#sentAt.delete(number - sentKept);
    const received = Object.fromEntries(
      [...this.#traces].map(([from, trace]) => [
        from,
        { number: trace.numbers.at(-1) ?? 0, boot: trace.boot, agoMs: now - trace.lastAt },
      ]),
    );
    const message: Beacon = {
      from: region,
      boot,
      number,
      heard: received,
      hears: this.#hearings(now),
      ...more,
    };
    // The further digits would be a sixth of each datagram.
    const text = JSON.stringify(message, (_key, value: unknown) =>
      typeof value === "number" ? Math.round(10 * value) / 10 : value,
    );
    const others = Object.keys(agents).filter((name) => name !== region);
    return this.#sendTo(others, text);
  }

  #sendTo(hosts: readonly HostName[], text: string): Promise<unknown> {
    const { agents, tokens } = this.#options;
    const bytes = Buffer.concat([seal(text, tokens()[0] ?? ""), Buffer.from(text)]);
    // An unknown name or an absent agent shows up as loss, which is what this measures.
    const send = ({ host, port }: Address) =>
      new Promise((sent) => this.#socket?.send(bytes, port, host, sent));
    return Promise.all(hosts.flatMap((name) => agents[name] ?? []).map(send));
  }

  #hear(bytes: Buffer): void {
    const { region, boot, agents, clock } = this.#options;
    const message = this.#read(bytes);
    if (message === null || message.from === region || !Object.hasOwn(agents, message.from)) return;
    if ("heartbeat" in message) {
      this.onHeartbeat(message.from, message.heartbeat);
      return;
    }
    const now = clock.now();
    if (message.stops) this.#stopped.set(message.from, message.boot);
    const own = message.heard[region];
    const sentAt = own?.boot === boot ? this.#sentAt.get(own.number) : undefined;
    const roundTripMs = own && sentAt !== undefined ? Math.max(0, now - sentAt - own.agoMs) : null;
    const { number } = message;
    const trace = this.#traces.get(message.from) ?? null;
    this.#traces.set(message.from, recordBeacon(trace, { boot: message.boot, number, at: now, roundTripMs }));
    this.#rows.set(message.from, { hears: message.hears, at: now });
  }

  #read(bytes: Buffer): z.infer<typeof datagram> | null {
    if (bytes.length <= sealBytes) return null;
    const text = bytes.toString("utf8", sealBytes);
    const shown = bytes.subarray(0, sealBytes);
    if (!this.#options.tokens().some((token) => timingSafeEqual(shown, seal(text, token)))) return null;
    return readAs(datagram, text);
  }
}

function seal(text: string, token: string): Buffer {
  return createHmac("sha256", token).update(text).digest().subarray(0, sealBytes);
}
