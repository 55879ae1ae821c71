/**
 * Reads routing tables without delaying requests: small ones on this thread, big ones on another, so that neither the work for a
 * thousand services nor its garbage slows the serving thread.
 *
 * The thread starts after the first big table has been applied, for the tables after it, so that no table waits for the start. It
 * sends only the services that changed since the last applied table (the baseline), a few per message, because receiving them is work for this
 * thread; unchanged services keep their objects here. Both threads agree on the baseline, because only `setAsBaseline` changes it
 * and the channel keeps the order. This thread holds a big table as bytes in shared memory: as a string it would be large
 * garbage, and would cause a full collection of the heap every few tables.
 */
import { Worker } from "node:worker_threads";
import type { RoutingTable, ServiceRoute, SignedTable } from "../../core/model/routing.ts";
import { programFile } from "../../host/program-file.ts";
import { logError } from "../telemetry/process-log.ts";
import { type PublicKeys, sha256, verifyTable } from "./signature.ts";
import { type InvalidTable, TableReader } from "./table-reader.ts";

export interface LoadedTable {
  readonly kind: "parsed";
  readonly signed: SignedTable;
  /** Why the signature is invalid. The string is empty if the signature is valid, or was not checked. */
  readonly signatureError: string;
  /** The digest computed from the content, not the one that the table states. */
  readonly digest: string;
  /** Makes this the table that the next one is compared with. */
  setAsBaseline(): void;
}

type Services = RoutingTable["services"];

export interface ThreadOptions {
  readonly keys: PublicKeys | null;
  /** The baseline table. */
  readonly base: Uint8Array;
}

/** The thread's file and messages keep their released names: after a package upgrade, a new thread runs newer code. */
const getChanges = "tell";
const setBaseline = "adopt";

export type ToThread =
  | { readonly kind: "read"; readonly bytes: Uint8Array }
  /** Requests the changed services from index `from` on. */
  | { readonly kind: typeof getChanges; readonly from: number }
  | { readonly kind: typeof setBaseline };

export type FromThread = { readonly kind: "ready" } | ThreadResponse;

type ThreadResponse = InvalidTable | ValidTable | ChangedServices;

interface ChangedServices {
  readonly kind: "changed";
  readonly services: readonly ChangedService[];
}

export interface ChangedService {
  readonly name: string;
  /** All fields, or only those that differ from the baseline's route. */
  readonly fields: Partial<ServiceRoute>;
  /** Fields of the baseline's route that were removed, or null if `fields` is the whole route. */
  readonly gone: readonly string[] | null;
}

interface ValidTable {
  readonly kind: "parsed";
  readonly head: Omit<RoutingTable, "services">;
  readonly keyId: string;
  readonly signature: string;
  /** The names of the services in order, or null if they are the same as in the baseline. */
  readonly names: readonly string[] | null;
  /** Number of changed services. */
  readonly changed: number;
  readonly invalid: string;
  readonly digest: string;
}

interface ParserThread {
  readonly worker: Worker;
  isReady: boolean;
  /** The services of the thread's baseline. */
  services: Services;
  /** The callback for the pending response. There is at most one, because tables are applied sequentially. */
  onResponse: ((response: ThreadResponse | null) => void) | null;
}

/** The size of about a hundred services. A smaller table is read in a few milliseconds, and a thread costs 10 MB. */
const threadMinBytes = 65_536;

export class TableLoader {
  #keys: PublicKeys | null;
  readonly #reader = new TableReader();
  #thread: ParserThread | null = null;

  /** `keys` is null if the caller has verified the tables already. */
  constructor(keys: PublicKeys | null) {
    this.#keys = keys;
  }

  /** Replaces the verification keys. Terminates the thread, which has the old keys; the next thread starts with the new ones. */
  setKeys(keys: PublicKeys): void {
    this.#keys = keys;
    void this.#thread?.worker.terminate();
    this.#thread = null;
  }

  /** Whether a thread is ready. */
  get hasThread(): boolean {
    return this.#thread?.isReady ?? false;
  }

  /** Reads a table in UTF-8. One call at a time. Bytes in shared memory save this thread a copy. */
  async read(bytes: Uint8Array): Promise<LoadedTable | InvalidTable> {
    const thread = this.#thread;
    if (bytes.length < threadMinBytes || !thread?.isReady) return this.readInline(bytes);
    return (await this.#readInThread(thread, bytes)) ?? this.readInline(bytes);
  }

  async readInline(bytes: Uint8Array): Promise<LoadedTable | InvalidTable> {
    const read = await this.#reader.read(textOf(bytes));
    if (read.kind === "malformed") return read;
    const { signed, canonical, digestInput } = read;
    return {
      kind: "parsed",
      signed,
      signatureError: this.#keys === null ? "" : verifyTable(signed, this.#keys, canonical),
      digest: sha256(digestInput),
      setAsBaseline: () => {
        this.#reader.setBaseline(read);
        if (bytes.length >= threadMinBytes) this.#thread ??= this.#start(bytes, signed.table.services);
      },
    };
  }

  /** Terminates the parser thread. Tables in progress and later ones are read on this thread. */
  async close(): Promise<void> {
    await this.#thread?.worker.terminate();
  }

  /** Resolves with null if the thread has exited. */
  async #readInThread(thread: ParserThread, bytes: Uint8Array): Promise<LoadedTable | InvalidTable | null> {
    const { worker } = thread;
    worker.ref();
    try {
      const response = await request(thread, { kind: "read", bytes });
      if (response?.kind === "malformed") return response;
      if (response?.kind !== "parsed") return null;
      const changed = new Map<string, ServiceRoute>();
      while (changed.size < response.changed) {
        const batch = await request(thread, { kind: getChanges, from: changed.size });
        if (batch?.kind !== "changed" || batch.services.length === 0) return null;
        for (const service of batch.services)
          changed.set(service.name, routeOf(thread.services[service.name], service));
      }
      return assembleTable(thread, response, changed);
    } finally {
      worker.unref();
    }
  }

  #start(base: Uint8Array, services: Services): ParserThread {
    const options: ThreadOptions = { keys: this.#keys, base };
    const worker = new Worker(programFile("src/edge/table/reading-thread.ts"), {
      name: "holdfast-tables",
      workerData: options,
      execArgv: [],
    });
    worker.unref();
    const thread: ParserThread = { worker, isReady: false, services, onResponse: null };
    const deliver = (response: ThreadResponse | null): void => {
      const { onResponse } = thread;
      thread.onResponse = null;
      onResponse?.(response);
    };
    worker.on("message", (message: FromThread) => {
      if (message.kind === "ready") thread.isReady = true;
      else deliver(message);
    });
    worker.on("error", (error: Error) =>
      logError(
        `HOLDFAST_EDGE_READING: ${error.message}; routing tables are parsed in the main thread instead`,
      ),
    );
    worker.on("exit", () => {
      if (this.#thread === thread) this.#thread = null;
      deliver(null);
    });
    return thread;
  }
}

/** Resolves with null if the thread has exited. */
function request(thread: ParserThread, message: ToThread): Promise<ThreadResponse | null> {
  return new Promise((resolve) => {
    thread.onResponse = resolve;
    thread.worker.postMessage(message);
  });
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("utf8");
}

function routeOf(
  before: ServiceRoute | undefined,
  { fields, gone: removedFields }: ChangedService,
): ServiceRoute {
  if (removedFields === null) return fields as ServiceRoute;
  const route = { ...(before as ServiceRoute), ...fields };
  for (const field of removedFields) delete (route as Partial<Record<string, unknown>>)[field];
  return route;
}

function assembleTable(
  thread: ParserThread,
  response: ValidTable,
  changed: ReadonlyMap<string, ServiceRoute>,
): LoadedTable {
  const { head, names, keyId, signature, invalid: signatureError, digest } = response;
  const services = Object.fromEntries(
    (names ?? Object.keys(thread.services)).map((name) => [
      name,
      changed.get(name) ?? (thread.services[name] as ServiceRoute),
    ]),
  );
  return {
    kind: "parsed",
    signed: { table: { ...head, services } as RoutingTable, keyId, signature },
    signatureError,
    digest,
    setAsBaseline: () => {
      thread.services = services;
      thread.worker.postMessage({ kind: setBaseline } satisfies ToThread);
    },
  };
}
