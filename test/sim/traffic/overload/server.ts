/** One instance of a service, with a queue that the edge can neither see nor cancel. */
import type { VirtualTime } from "../healthy/virtual-time.ts";
import { calmMs, type OverloadWorld, slowdownOf, type User } from "./world.ts";

interface Job {
  readonly workMs: number;
  readonly respond: () => void;
  state: "queued" | "running" | "done";
  /** With `cpu`: the reading of the shared clock at which it is complete. */
  completeAt: number;
}

export class Server {
  readonly region: number;
  readonly url: string;
  isListening = true;
  /** The unfinished jobs, including those whose clients have left. */
  jobs = 0;
  onFinished = (): void => undefined;
  readonly #world: OverloadWorld;
  readonly #time: VirtualTime;
  readonly #queue: Job[] = [];
  #running = 0;
  /** The work that each running job of a `cpu` server has received. */
  #clock = { ms: 0, at: 0 };
  #timer: { run: unknown } | null = null;

  constructor(world: OverloadWorld, time: VirtualTime, region: number, index: number) {
    this.region = region;
    this.url = `http://instance-${region}-${index}.invalid`;
    this.#world = world;
    this.#time = time;
  }

  roundTripMs(from: number): number {
    return from === this.region ? 0.5 : 40;
  }

  /** `user` is null for a health check. Returns the function that closes the connection. */
  send(from: number, user: User | null, onResponse: (status: number, headers: string[]) => void): () => void {
    const { server, cancels } = this.#world;
    const respond = () =>
      void this.#time.after(this.roundTripMs(from), () => this.isListening && onResponse(200, []));
    if (user?.kind === "file" || user?.kind === "long-poll") {
      this.#time.after(user.workMs, respond);
      return () => undefined;
    }
    const workMs =
      user === null ? 0.1 : user.workMs * (calmMs <= this.#time.now ? slowdownOf(this.#world) : 1);
    const job: Job = { workMs, respond, state: "queued", completeAt: 0 };
    this.jobs++;
    if (server !== "cpu") {
      this.#queue.push(job);
      this.#startJobs();
    } else if (user !== null && 0 < this.#stalledForMs)
      this.#time.after(this.#stalledForMs, () => this.#share(job));
    else this.#share(job);
    return () => {
      if (cancels === "all" || (cancels === "queued" && job.state === "queued")) this.#finish(job);
    };
  }

  /** The database stalls, or has no primary. */
  get #stalledForMs(): number {
    const { event, eventMs } = this.#world;
    const sinceMs = this.#time.now - calmMs;
    return (event === "stall" || event === "lost-region") && 0 <= sinceMs
      ? Math.max(0, eventMs - sinceMs)
      : 0;
  }

  #startJobs(): void {
    while (
      0 < this.#queue.length &&
      (this.#running < this.#world.workers || this.#world.server === "unbounded")
    ) {
      const job = this.#queue.shift()!;
      if (job.state === "done") continue;
      job.state = "running";
      this.#running++;
      this.#time.after(job.workMs + (job.workMs <= 0.1 ? 0 : this.#stalledForMs), () => {
        if (job.state === "running") job.respond();
        this.#finish(job);
      });
    }
  }

  #finish(job: Job): void {
    if (job.state === "done") return;
    const wasRunning = job.state === "running";
    job.state = "done";
    this.jobs--;
    this.onFinished();
    if (!wasRunning) return;
    if (this.#world.server === "cpu") this.#reschedule(() => this.#queue.splice(this.#queue.indexOf(job), 1));
    else {
      this.#running--;
      this.#startJobs();
    }
  }

  #share(job: Job): void {
    if (job.state === "done") return;
    job.state = "running";
    this.#reschedule(() => {
      job.completeAt = this.#clock.ms + job.workMs;
      const index = this.#queue.findLastIndex((other) => other.completeAt <= job.completeAt);
      this.#queue.splice(index + 1, 0, job);
    });
  }

  #reschedule(change: () => void): void {
    const { now } = this.#time;
    const speed = () => Math.min(1, this.#world.workers / this.#queue.length);
    this.#clock = { ms: this.#clock.ms + (now - this.#clock.at) * speed(), at: now };
    change();
    if (this.#timer) this.#timer.run = null;
    const [next] = this.#queue;
    if (!next) return;
    this.#timer = this.#time.after(Math.max(0, next.completeAt - this.#clock.ms) / speed(), () => {
      next.respond();
      this.#finish(next);
    });
  }
}
