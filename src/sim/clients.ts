/** The clients that write through an edge, or over a session that they keep open. */

import type { Random } from "../core/model/primitives/random.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";
import type { Network } from "./network.ts";
import type { RegionParts } from "./region-parts.ts";
import type { Timeline } from "./timeline.ts";

/** The part of the world that a client uses. */
interface Surroundings {
  readonly kernel: Kernel;
  readonly network: Network;
  /** The site that gets a write from `region`, or null if no edge knows one. */
  writerFor(region: string): RegionParts | null;
  onAcknowledged(site: RegionParts, timeline: Timeline, position: number, releasedAt: Micros): void;
  /** SESSIONMOVE-3. */
  onMoved(told: Write, now: Write): void;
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
/** Shorter than any promised time, so that the runs measure the service and not the patience of its clients. */
const timeout: Micros = millis(600);

/** Writes, thinks, and writes again. A `pooled` client keeps its session until it is cut. */
export class Client {
  readonly region: string;
  readonly pooled: boolean;
  /** When an acknowledgement last reached this client, however long it took. */
  committedAt: Micros = 0;
  readonly #world: Surroundings;
  readonly #kernel: Kernel;
  readonly #network: Network;
  readonly #chance: Random;
  readonly #thinkMs: number;
  #session: Session | null = null;
  /** The last write acknowledged to its session. Null if there is none, or the session has closed. */
  #told: (Write & { readonly site: RegionParts }) | null = null;
  #turn = 0;

  constructor(world: Surroundings, region: string, pooled: boolean, thinkMs: number) {
    this.#world = world;
    this.#kernel = world.kernel;
    this.#network = world.network;
    this.#chance = world.kernel.chance(`client ${region}`);
    this.region = region;
    this.pooled = pooled;
    this.#thinkMs = thinkMs;
  }

  begin(): void {
    this.#kernel.after(millis(this.#chance.below(this.#thinkMs * 2)), () => this.#write());
  }

  #think(): void {
    this.#turn++;
    this.#kernel.after(millis(this.#thinkMs * (0.5 + this.#chance.fraction())), () => this.#write());
  }

  #write(): void {
    const session = this.#openSession();
    if (!session) return this.#kernel.after(retryEvery, () => this.#write());
    const { site, number } = session;
    const turn = ++this.#turn;
    const isBlocked = this.#network.isBlocked(this.region, site.region, "gate");
    const sent =
      !isBlocked &&
      this.#network.send(this.region, site.region, () => {
        const { gate, postgres } = site;
        if (!gate || !postgres) return;
        gate.process.deliver(() => {
          if (number !== gate.sessions || !gate.admits() || !postgres.isPrimary) {
            this.#session = null;
            return this.#fail(turn, retryEvery);
          }
          postgres.process.deliver(() =>
            postgres.commit((timeline, position) => {
              const releasedAt = this.#kernel.now;
              gate.passOut(number, () => {
                this.#world.onAcknowledged(site, timeline, position, releasedAt);
                if (this.#network.reaches(site.region, this.region)) this.committedAt = this.#kernel.now;
                // After a timeout, the reply belongs to a session that the client has closed.
                if (turn !== this.#turn) return;
                if (this.#told && this.#told.site !== site)
                  this.#world.onMoved(this.#told, { timeline, position });
                this.#told = this.pooled ? { timeline, position, site } : null;
                this.#think();
              });
            }),
          );
        });
      });
    if (!sent) {
      this.#session = null;
      return this.#fail(turn, retryEvery);
    }
    this.#kernel.after(timeout, () => {
      if (turn !== this.#turn) return;
      this.#session = null;
      this.#told = null;
      this.#fail(turn, 0);
    });
  }

  #fail(turn: number, pause: Micros): void {
    if (turn !== this.#turn) return;
    this.#turn++;
    this.#kernel.after(pause, () => this.#write());
  }

  #openSession(): Session | null {
    const kept = this.#session;
    if (kept && this.pooled && kept.site.gate?.process.alive && kept.number === kept.site.gate.sessions)
      return kept;
    this.#session = null;
    const site = this.#world.writerFor(this.region);
    if (!site?.gate?.process.alive) return null;
    this.#session = { site, number: site.gate.sessions };
    return this.#session;
  }
}
