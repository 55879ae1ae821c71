/** The instances of a simulated application. Each has a fixed pool of workers, for which health checks wait too. */
import type { VirtualTime } from "./virtual-time.ts";
import { type Call, durationMs, type HealthyWorld } from "./world.ts";

export interface Request extends Call {
  readonly client: string;
  readonly cookie: string;
  readonly isRateLimited: boolean;
  executions: number;
}

export type Respond = (status: number, headers: readonly string[]) => void;

/** Sends a user's request to the load balancer of a region. */
export type Balancer = (region: number, request: Request, respond: Respond) => void;

export class Instance {
  readonly region: number;
  readonly url: string;
  readonly #world: HealthyWorld;
  readonly #time: VirtualTime;
  readonly #queue: (() => void)[] = [];
  readonly #restartAt: number;
  #busy = 0;

  constructor(world: HealthyWorld, time: VirtualTime, region: number, index: number) {
    this.region = region;
    this.url = `http://instance-${region}-${index}.invalid`;
    this.#world = world;
    this.#time = time;
    this.#restartAt = durationMs / 3 + index * (world.restartMs + 10_000);
  }

  /** A restarting instance refuses connections, and finishes the requests that it has. */
  get isListening(): boolean {
    const sinceMs = this.#time.now - this.#restartAt;
    return sinceMs < 0 || this.#world.restartMs <= sinceMs;
  }

  roundTripMs(from: number): number {
    return Math.abs(this.#world.positionsMs[from]! - this.#world.positionsMs[this.region]!);
  }

  /** `request` is null for a health check. A request is executed even if its sender has given up. */
  send(from: number, request: Request | null, respond: Respond): void {
    const work = () => {
      const status = this.#statusOf(request);
      const tookMs = request && status === 200 ? request.workMs + request.queries * this.roundTripMs(0) : 1;
      const headers =
        request?.path === "/login" ? ["set-cookie", `session=${this.region}-${request.client}`] : [];
      this.#time.after(tookMs, () => {
        this.#busy--;
        this.#queue.shift()?.();
        this.#time.after(this.roundTripMs(from), () => respond(status, headers));
      });
    };
    if (request) request.executions++;
    if (this.#busy++ < this.#world.workers) work();
    else this.#queue.push(work);
  }

  #statusOf(request: Request | null): number {
    if (request?.isRateLimited) return 503;
    if (!request?.cookie.includes("session=") || request.path === "/login") return 200;
    return request.cookie.includes(`session=${this.region}-`) ? 200 : 302;
  }
}
