/** The SQL sessions of one row's clients, and what went wrong for them. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";

const reconnectMs = 200;

export class Sessions implements Disposable {
  /** "client: message", once for each error. */
  readonly errors: string[] = [];
  readonly #open = new Set<pg.Client>();
  readonly #running: Promise<void>[] = [];
  #isOver = false;

  get isOver(): boolean {
    return this.#isOver;
  }

  async connect(url: string): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: url });
    // Its next statement reports the error.
    client.on("error", () => undefined).on("end", () => this.#open.delete(client));
    this.#open.add(client);
    await client.connect();
    return client;
  }

  /** Runs `work` in the background, and counts its error. */
  run(name: string, work: () => Promise<unknown>): void {
    this.#running.push(
      work().then(
        () => undefined,
        (error) => this.fail(name, error),
      ),
    );
  }

  /** Repeats `step` in one session until the row is over. After an error it connects again, as a pool does. */
  async repeat(name: string, url: string, pauseMs: number, step: (client: pg.Client) => Promise<unknown>) {
    let client: pg.Client | null = await this.connect(url);
    this.run(name, async () => {
      while (!this.#isOver) {
        try {
          client ??= await this.connect(url);
          await step(client);
          await sleep(pauseMs);
        } catch (error) {
          this.fail(name, error);
          client?.connection.stream.destroy();
          client = null;
          await sleep(reconnectMs);
        }
      }
    });
  }

  fail(name: string, error: unknown): void {
    this.errors.push(`${name}: ${error instanceof Error ? error.message : String(error)}`);
  }

  /** Lets every client finish its work. One that is still waiting after `withinMs` counts as an error. */
  async finish(withinMs: number): Promise<void> {
    this.#isOver = true;
    const late = sleep(withinMs, "late", { ref: false });
    for (const outcome of await Promise.all(this.#running.map((one) => Promise.race([one, late]))))
      if (outcome === "late") this.fail("a client", `no response within ${withinMs / 1000} s`);
  }

  [Symbol.dispose](): void {
    this.#isOver = true;
    for (const client of this.#open) client.connection.stream.destroy();
  }
}
