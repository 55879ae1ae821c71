/** Runs the active-active replication thread while the member is primary, and reports its state. */
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import {
  type ActiveActiveReport,
  databaseOf,
  membersOfPart,
  writersOf,
} from "../../../core/model/database/active-active.ts";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import type { MemberInspection } from "../../../core/model/inspection.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Member } from "../../../core/model/topology.ts";
import { programFile } from "../../../host/program-file.ts";
import type { Server } from "../server/server.ts";
import { sharingDiagnostics } from "./diagnostics.ts";
import { sharingConnection } from "./privileges.ts";
import type { SharingView } from "./sharing.ts";
import type { SharingOrder } from "./sharing-thread.ts";

/** Time for the thread to finish its statements. */
const stopTimeoutMs: SpanMs = 1000;
const restartAfterMs: SpanMs = 1000;

export class SharedTables {
  readonly #server: Server;
  #thread: Worker | null = null;
  /** The configuration with which the thread was started, as JSON. */
  #order = "";
  #startedAt = Number.NEGATIVE_INFINITY;
  #view: SharingView | null = null;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Call this after each inspection of the member. */
  reconcile({ state }: MemberInspection): void {
    if (state !== "primary") return void this.stop();
    const order = this.#currentOrder();
    const text = JSON.stringify(order);
    if (this.#thread && text === this.#order) return;
    if (performance.now() < this.#startedAt + restartAfterMs) return;
    void this.stop();
    this.#startedAt = performance.now();
    this.#order = text;
    const thread = new Worker(programFile("src/adapters/postgres/active-active/sharing-thread.ts"), {
      workerData: order,
    });
    thread.on("message", (view: SharingView) => {
      if (this.#thread === thread) this.#view = view;
    });
    thread.on("error", (error: Error) =>
      this.#server.log(`the tables of ${this.#member.name} are not replicated: ${error.message}`),
    );
    thread.on("exit", () => {
      if (this.#thread === thread) this.#thread = null;
    });
    thread.unref();
    this.#thread = thread;
  }

  /** The diagnostics and metrics for the status. */
  get report(): { readonly remarks: readonly MemberDiagnostic[]; readonly shared?: ActiveActiveReport } {
    if (this.#view === null) return { remarks: [] };
    const { tables, from } = this.#view;
    return {
      remarks: sharingDiagnostics(this.#view),
      shared: {
        behindMs: Object.fromEntries(from.map(({ region, behindMs }) => [region, Math.round(behindMs)])),
        lost: Object.fromEntries(
          tables.filter(({ because }) => because === "").map(({ name, lost }) => [name, lost]),
        ),
      },
    };
  }

  /** Stops the thread, whose sessions would delay a server shutdown. */
  async stop(): Promise<void> {
    const thread = this.#thread;
    this.#thread = null;
    this.#view = null;
    if (thread === null) return;
    const exited = once(thread, "exit", { signal: AbortSignal.timeout(stopTimeoutMs) }).catch(() =>
      thread.terminate(),
    );
    thread.postMessage("stop");
    await exited;
  }

  get #member() {
    return this.#server.context.conf.member;
  }

  #currentOrder(): SharingOrder {
    const { conf } = this.#server.context;
    const { shared, members } = conf.store;
    const all = shared?.members ?? members;
    const writers = writersOf(all);
    // A promoted standby writes on behalf of its part's home region.
    const own = members[0] as Member;
    const database = databaseOf(conf.store);
    const { replicationTls, replicatorPassword: password } = this.#server.files;
    return {
      dataStore: shared?.of ?? conf.store.name,
      region: own.region,
      place: 1 + writers.findIndex(({ name }) => name === own.name),
      tables: shared?.tables ?? {},
      own: sharingConnection(this.#server, database),
      admin: this.#server.connectionOptions(database),
      sources: writers
        .filter(({ name }) => name !== own.name)
        .map((writer) => ({
          region: writer.region,
          ways: membersOfPart(writer, all).map(({ address }) => ({
            ...address,
            user: activeActiveRole,
            password,
            database,
          })),
        })),
      ...(replicationTls && { trust: replicationTls.texts }),
    };
  }
}
