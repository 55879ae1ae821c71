/** Databases of several regions that replicate tables as agents configure them. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Client, ClientConfig } from "pg";
import type { SharingView } from "../../../../src/adapters/postgres/active-active/sharing.ts";
import type { SharingOrder } from "../../../../src/adapters/postgres/active-active/sharing-thread.ts";
import type { TableRule } from "../../../../src/core/model/database/active-active.ts";
import { activeActiveRole } from "../../../../src/core/model/database/postgres.ts";
import { programFile } from "../../../../src/host/program-file.ts";
import { eventually } from "../../../eventually.ts";
import type { Lab } from "../lab.ts";

/** In the order of the topology. */
export interface Place {
  readonly name: string;
  readonly lab: Lab;
  /** The current primary. */
  member: string;
  readonly database: string;
  /** Where other regions reach its members; absent: at the port of `member`. */
  readonly ports?: readonly number[];
}

export class SharingWorld {
  readonly #places: readonly Place[];
  readonly #tables: Readonly<Record<string, TableRule>>;
  readonly #users = new Map<string, Client>();
  readonly #threads = new Map<string, Worker>();
  readonly #views = new Map<string, SharingView>();

  constructor(places: readonly Place[], tables: Readonly<Record<string, TableRule>>) {
    this.#places = places;
    this.#tables = tables;
  }

  /** Three databases of one server. */
  static async make(
    lab: Lab,
    names: readonly string[],
    tables: SharingWorld["tables"],
  ): Promise<SharingWorld> {
    const server = await lab.admin("pg-a");
    for (const name of names) {
      await server.query(`create database ${name}`);
      await server.query(`revoke all on database ${name} from public`);
    }
    await server.end();
    const world = new SharingWorld(
      names.map((name) => ({ name, lab, member: "pg-a", database: name })),
      tables,
    );
    for (const name of names) await world.enter(name);
    return world;
  }

  get tables(): Readonly<Record<string, TableRule>> {
    return this.#tables;
  }

  get names(): readonly string[] {
    return this.#places.map(({ name }) => name);
  }

  place(name: string): Place {
    return this.#places.find((one) => one.name === name) as Place;
  }

  /** Opens the user's session. */
  async enter(name: string): Promise<void> {
    this.#users.set(name, await this.newUser(name));
  }

  newUser(name: string): Promise<Client> {
    const { lab, member, database } = this.place(name);
    return lab.admin(member, database);
  }

  user(name: string): Client {
    return this.#users.get(name) as Client;
  }

  viewOf(name: string): SharingView | undefined {
    return this.#views.get(name);
  }

  /** Connects over the network, as other regions do. */
  #waysTo({ lab, member, database, ports }: Place): readonly ClientConfig[] {
    const way = { ...lab.wayIn(member, database, activeActiveRole), ...lab.member(member).address };
    return ports?.map((port) => ({ ...way, port })) ?? [way];
  }

  /** Runs it as an agent does. */
  begin(name: string): void {
    const { lab, member, database } = this.place(name);
    const order: SharingOrder = {
      dataStore: "carts",
      region: name,
      place: this.names.indexOf(name) + 1,
      own: lab.wayIn(member, database, activeActiveRole),
      admin: lab.wayIn(member, database),
      tables: this.#tables,
      sources: this.#places
        .filter((other) => other.name !== name)
        .map((other) => ({ region: other.name, ways: this.#waysTo(other) })),
    };
    const thread = new Worker(programFile("src/adapters/postgres/active-active/sharing-thread.ts"), {
      workerData: order,
    });
    thread.on("message", (view: SharingView) => this.#views.set(name, view));
    this.#threads.set(name, thread);
    this.#views.delete(name);
  }

  async end(name: string): Promise<void> {
    const thread = this.#threads.get(name);
    this.#threads.delete(name);
    if (!thread) return;
    const over = once(thread, "exit");
    thread.postMessage("stop");
    await over;
  }

  /** Interrupts whatever it is doing. */
  async kill(name: string): Promise<void> {
    await this.#threads.get(name)?.terminate();
    this.#threads.delete(name);
  }

  async until(what: string, isSo: () => boolean | Promise<boolean>, withinMs = 30_000): Promise<void> {
    const state = () => `${what}: ${JSON.stringify(this.names.map((name) => this.viewOf(name)))}`;
    await eventually(state, withinMs, isSo, 50);
  }

  untilAllShare(): Promise<void> {
    return this.until(
      "all tables are shared",
      () =>
        this.names.every((name) =>
          this.viewOf(name)?.from.every(({ because, copying }) => because === "" && copying.length === 0),
        ),
      120_000,
    );
  }

  /** Waits up to 30 s for the same result in all regions. */
  async sameEverywhere(
    query: string,
    isRight: (rows: readonly object[]) => boolean = () => true,
    withinMs = 30_000,
  ): Promise<readonly object[]> {
    let all: readonly (readonly object[])[] = [];
    const isSame = async () => {
      all = await Promise.all(
        this.names.map(async (name) => {
          // A table may not exist yet.
          const answer = this.user(name).query(query);
          return answer.then(({ rows }) => rows as object[]).catch(() => [{ missing: name }]);
        }),
      );
      const [first = [], ...others] = all;
      return isRight(first) && others.every((rows) => JSON.stringify(rows) === JSON.stringify(first));
    };
    await this.until(`the same in all regions: ${query}`, isSame, withinMs).catch((error: Error) => {
      throw new Error(`${JSON.stringify(all).slice(0, 3000)}\n${error.message}`);
    });
    return all[0] ?? [];
  }

  async close(): Promise<void> {
    await Promise.all(this.names.map((name) => this.end(name)));
    await Promise.all([...this.#users.values()].map((client) => client.end()));
  }
}
