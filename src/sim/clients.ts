/** The clients that write through an edge, or over a session that they keep open. */

import type { Random } from "../core/model/primitives/random.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";
import type { Network } from "./network.ts";
import type { RegionParts } from "./region-parts.ts";
import type { Timeline } from "./timeline.ts";

/** The part of the world that a client uses. */
interface Environment {
  readonly kernel: Kernel;
  readonly network: Network;
  /** The site that gets a write from `region`, or null if no edge knows one. */
  writerFor(region: string): RegionParts | null;
  onAcknowledged(site: RegionParts, timeline: Timeline, position: number, releasedAt: Micros): void;
  /** SESSIONMOVE-3. */
  onMoved(previous: Write, current: Write): void;
}

/** A write's position in a member's history. */
export interface Write {
  readonly timeline: Timeline;
  readonly position: number;
}

interface Session {
  readonly site: RegionParts;
  readonly number: number;
}

const retryEvery: Micros = millis(200);
/** Shorter than any guaranteed recovery time, so that runs measure the service and not the client's timeout. */
const timeout: Micros = millis(600);

/** Writes in a loop, with think time in between. A `pooled` client keeps its session until it is closed. */
export class Client {
  readonly region: string;
  readonly pooled: boolean;
  /** When an acknowledgement last reached this client, however long it took. */
  committedAt: Micros = 0;
  readonly #world: Environment;
  readonly #kernel: Kernel;
  readonly #network: Network;
  readonly #random: Random;
  readonly #thinkMs: number;
  #session: Session | null = null;
  /** The last write acknowledged to its session. Null if there is none, or the session has closed. */
  #lastAcknowledged: (Write & { readonly site: RegionParts }) | null = null;
  #attempt = 0;

  constructor(world: Environment, region: string, pooled: boolean, thinkMs: number) {
    this.#world = world;
    this.#kernel = world.kernel;
    this.#network = world.network;
    this.#random = world.kernel.chance(`client ${region}`);
    this.region = region;
    this.pooled = pooled;
    this.#thinkMs = thinkMs;
  }

  begin(): void {
    this.#kernel.after(millis(this.#random.below(this.#thinkMs * 2)), () => this.#write());
  }

  #think(): void {
    this.#attempt++;
    this.#kernel.after(millis(this.#thinkMs * (0.5 + this.#random.fraction())), () => this.#write());
  }

  #write(): void {
    const session = this.#openSession();
    if (!session) return this.#kernel.after(retryEvery, () => this.#write());
    const { site, number } = session;
    const attempt = ++this.#attempt;
    const isBlocked = this.#network.isBlocked(this.region, site.region, "gate");
    const sent =
      !isBlocked &&
      this.#network.send(this.region, site.region, () => {
        const { gate, postgres } = site;
        if (!gate || !postgres) return;
        gate.process.deliver(() => {
          if (number !== gate.sessions || !gate.admits() || !postgres.isPrimary) {
            this.#session = null;
            return this.#fail(attempt, retryEvery);
          }
          postgres.process.deliver(() =>
            postgres.commit((timeline, position) => {
              const releasedAt = this.#kernel.now;
              gate.passOut(number, () => {
                this.#world.onAcknowledged(site, timeline, position, releasedAt);
                if (this.#network.reaches(site.region, this.region)) this.committedAt = this.#kernel.now;
                // After a timeout, the reply belongs to a session that the client has closed.
                if (attempt !== this.#attempt) return;
                if (this.#lastAcknowledged && this.#lastAcknowledged.site !== site)
                  this.#world.onMoved(this.#lastAcknowledged, { timeline, position });
                this.#lastAcknowledged = this.pooled ? { timeline, position, site } : null;
                this.#think();
              });
            }),
          );
        });
      });
    if (!sent) {
      this.#session = null;
      return this.#fail(attempt, retryEvery);
    }
    this.#kernel.after(timeout, () => {
      if (attempt !== this.#attempt) return;
      this.#session = null;
      this.#lastAcknowledged = null;
      this.#fail(attempt, 0);
    });
  }

  #fail(attempt: number, pause: Micros): void {
    if (attempt !== this.#attempt) return;
    this.#attempt++;
    this.#kernel.after(pause, () => this.#write());
  }

  #openSession(): Session | null {
    const existing = this.#session;
    if (
      existing &&
      this.pooled &&
      existing.site.gate?.process.alive &&
      existing.number === existing.site.gate.sessions
    )
      return existing;
    this.#session = null;
    const site = this.#world.writerFor(this.region);
    if (!site?.gate?.process.alive) return null;
    this.#session = { site, number: site.gate.sessions };
    return this.#session;
  }
}
