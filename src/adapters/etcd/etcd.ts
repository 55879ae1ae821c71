/** The control store for several sites: the port `store`, implemented by an etcd cluster, 3.4 or later. */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { Revision } from "../../core/model/id.ts";
import {
  type CasOutcome,
  type Store,
  type StoredRecord,
  StoreError,
  type Vicinity,
  type WatchEvent,
  whyNotStorable,
} from "../../ports/store.ts";
import type { AccessSource } from "./access.ts";
import { Endpoints } from "./endpoints.ts";
import { compactedText, EtcdFailure, type Failure, toFailure } from "./failure.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type CompareSchema,
  type RangeRequestSchema,
  type RangeResponse,
  type ResponseHeader,
  TxnRequestSchema,
} from "./generated/etcd_pb.js";
import { decode, encode, type Keys, keysOf, toRecord } from "./keys.ts";
import { attractLeader, replaceSlowLeader, resignNearestLeader } from "./leader.ts";
import { onlyClusterOf } from "./recovery.ts";
import { watchPrefix } from "./watch.ts";

const SCHEMA = "1";

export interface EtcdStoreOptions {
  /** URLs of its members, such as `https://10.0.0.1:2379`; at least one, the nearest first. */
  readonly endpoints: readonly string[];
  /** Those of the `endpoints` at which a member need not run. */
  readonly spares?: readonly string[];
  /** Its records are under `holdfast/TOPOLOGY/`: several topologies can share a cluster. */
  readonly topology: string;
  /**
   * Read for each new connection and login. Without a `ca`, Node's built-in CAs apply. If omitted, neither
   * certificates nor a user are used.
   */
  readonly access?: AccessSource;
  /**
   * The deadline of one attempt at one endpoint, at least 50 ms. The round trip is added. The default of 700
   * exceeds an election at 500 ms, and allows two attempts within the 1.5 s lease. With a shorter one, a slow
   * commit becomes `unknown`. With a longer one, an unresponsive endpoint costs more renewals.
   */
  readonly callTimeoutMs?: number;
  /** The ID of the store's last recovery, or an empty string for none. If omitted, any cluster is accepted. */
  readonly recovery?: string | undefined;
  /** How long `openEtcdStore` tries. Default 5,000. */
  readonly openTimeoutMs?: number;
}

/** Rejects with `StoreError` if no endpoint responds, or the records have another schema. */
export async function openEtcdStore(options: EtcdStoreOptions): Promise<Store> {
  const store = new EtcdStore(options);
  try {
    await store.startEndpointSelection();
    await store.checkSchema(AbortSignal.timeout(options.openTimeoutMs ?? 5000));
    return store;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Most records have a few kilobytes, and the largest some hundred. */
const recordsPerPage = 200n;
/** Enough for a page of 4 MB at 10 Mbit/s. */
const pageTimeoutMs = 4000;

class EtcdStore implements Store {
  readonly #endpoints: Endpoints;
  readonly #keys: Keys;
  readonly #options: EtcdStoreOptions;

  constructor(options: EtcdStoreOptions) {
    this.#options = options;
    const { endpoints, spares = [], access, topology, recovery } = options;
    const callTimeoutMs = () => this.#callTimeoutMs;
    this.#endpoints = new Endpoints({
      endpoints,
      spares,
      ...(access && { access }),
      ...(recovery !== undefined && { checkCluster: onlyClusterOf(topology, recovery) }),
      get callTimeoutMs() {
        return callTimeoutMs();
      },
    });
    this.#keys = keysOf(options.topology);
  }

  /** Read for each call, since it may follow the length of the leases. */
  get #callTimeoutMs(): number {
    return this.#options.callTimeoutMs ?? 700;
  }

  silentMembers(): readonly string[] {
    return this.#endpoints.absent;
  }

  replaceSlowLeader(signal: AbortSignal): Promise<string | null> {
    return replaceSlowLeader(this.#options, signal);
  }

  resignNearestLeader(signal: AbortSignal): Promise<boolean> {
    return resignNearestLeader(this.#options, signal);
  }

  attractLeader(here: Vicinity, signal: AbortSignal): Promise<string | null> {
    return attractLeader(this.#options, here, signal);
  }

  async get(key: string, signal: AbortSignal): Promise<StoredRecord | null> {
    const { kvs } = await this.#read(`read ${JSON.stringify(key)}`, key, signal, { key: this.#keys.of(key) });
    return kvs[0] === undefined ? null : toRecord(this.#keys, kvs[0]);
  }

  async list(
    prefix: string,
    signal: AbortSignal,
  ): Promise<{ readonly records: readonly StoredRecord[]; readonly revision: Revision }> {
    for (;;) {
      try {
        return await this.#listOnce(prefix, signal);
      } catch (error) {
        // All pages are of one revision, which a compaction may remove between two of them.
        if (signal.aborted || !String(error).includes(compactedText)) throw error;
      }
    }
  }

  async #listOnce(prefix: string, signal: AbortSignal) {
    const action = `list ${JSON.stringify(prefix)}`;
    // The empty prefix matches every key.
    const [name, range] = [prefix || "-", this.#keys.under(prefix)];
    // This call has the usual short deadline, so an unresponsive member is left before a page waits for it.
    const { count, header } = await this.#read(action, name, signal, { ...range, countOnly: true });
    const revision = revisionOf(header);
    const records: StoredRecord[] = [];
    let key: Uint8Array | null = count > 0n ? range.key : null;
    while (key !== null) {
      const page = { ...range, key, limit: recordsPerPage, revision: BigInt(revision) };
      const { kvs, more }: RangeResponse = await this.#read(action, name, signal, page, pageTimeoutMs);
      records.push(...kvs.map((kv) => toRecord(this.#keys, kv)));
      const last = kvs.at(-1);
      key = more && last ? Uint8Array.of(...last.key, 0) : null;
    }
    return { records, revision };
  }

  compareAndSwap(
    key: string,
    expect: Revision,
    value: string | null,
    signal: AbortSignal,
    orValue?: string,
  ): Promise<CasOutcome> {
    const refusal = this.#validate(key, value);
    if (refusal !== null) return Promise.resolve(this.#unknown(key, refusal));
    return this.#swap(this.#keys.of(key), expect, value, signal, orValue).catch((error: unknown) =>
      this.#unknown(key, toFailure(error)),
    );
  }

  watch(prefix: string, from: Revision, signal: AbortSignal): AsyncIterable<WatchEvent> {
    const source = {
      endpoints: this.#endpoints,
      keys: this.#keys,
      callTimeoutMs: this.#callTimeoutMs,
      head: (attemptSignal: AbortSignal) => this.#head(attemptSignal),
      list: (listPrefix: string, attemptSignal: AbortSignal) => this.list(listPrefix, attemptSignal),
    };
    return watchPrefix(source, prefix, from, AbortSignal.any([signal, this.#endpoints.closing]));
  }

  close(): Promise<void> {
    this.#endpoints.close();
    return Promise.resolve();
  }

  startEndpointSelection(): Promise<void> {
    return this.#endpoints.startEndpointSelection();
  }

  /** Checks the schema, and writes it if there is none. */
  async checkSchema(signal: AbortSignal): Promise<void> {
    for (;;) {
      const { kvs } = await this.#read("begin", "-", signal, { key: this.#keys.schema });
      const storedSchema = kvs[0] === undefined ? null : decode(kvs[0].value);
      if (storedSchema === SCHEMA) return;
      if (storedSchema !== null)
        throw this.#toError("begin", {
          code: "HOLDFAST_STORE_OTHER_SCHEMA",
          retryable: false,
          problem: `its records have schema ${storedSchema}, but this version supports only schema ${SCHEMA}`,
          advice: "run the version of Holdfast that wrote them, or use another topology name",
          certain: true,
          next: "give-up",
        });
      // The loop reads the result: another agent may have been first, and after an unknown outcome the write may have happened
      // or not.
      await this.#swap(this.#keys.schema, 0, SCHEMA, signal).catch((error: unknown) => {
        const failure = toFailure(error);
        if (failure.next === "give-up") throw this.#toError("begin", failure, error);
      });
    }
  }

  async #swap(
    key: Uint8Array,
    expect: Revision,
    value: string | null,
    signal: AbortSignal,
    orValue?: string,
  ): Promise<CasOutcome> {
    const txn = swapIf(key, value, {
      target: Compare_CompareTarget.MOD,
      targetUnion: { case: "modRevision", value: BigInt(expect) },
    });
    // A value comparison always fails for a missing record.
    const orTxn =
      orValue === undefined
        ? null
        : swapIf(key, value, {
            target: Compare_CompareTarget.VALUE,
            targetUnion: { case: "value", value: encode(orValue) },
          });
    const response = await this.#endpoints.call(
      ({ kv }, options) =>
        kv.txn(
          orTxn === null
            ? txn
            : {
                ...txn,
                failure: [{ request: { case: "requestTxn", value: create(TxnRequestSchema, orTxn) } }],
              },
          options,
        ),
      { signal, repeatable: false },
    );
    const [inner] = response.responses;
    const last = inner?.response.case === "responseTxn" ? inner.response.value : response;
    if (response.succeeded || last.succeeded)
      return {
        kind: "succeeded",
        revision: revisionOf(response.header),
        term: Number(response.header?.raftTerm),
      };
    const found = last.responses[0]?.response;
    const kv = found?.case === "responseRange" ? found.value.kvs[0] : undefined;
    return { kind: "conflict", current: kv === undefined ? null : toRecord(this.#keys, kv) };
  }

  async #head(signal: AbortSignal): Promise<{ readonly clusterId: bigint; readonly revision: Revision }> {
    const { header } = await this.#read("watch", "-", signal, { key: this.#keys.schema });
    return { clusterId: header?.clusterId ?? 0n, revision: revisionOf(header) };
  }

  async #read(
    action: string,
    key: string,
    signal: AbortSignal,
    range: MessageInitShape<typeof RangeRequestSchema>,
    extraTimeoutMs = 0,
  ) {
    const refusal = this.#validate(key, null);
    if (refusal !== null) throw this.#toError(action, refusal);
    try {
      return await this.#endpoints.call(({ kv }, options) => kv.range(range, options), {
        signal,
        repeatable: true,
        extraTimeoutMs,
      });
    } catch (error) {
      throw this.#toError(action, this.#endpoints.closing.aborted ? closedFailure : toFailure(error), error);
    }
  }

  #validate(key: string, value: string | null): Failure | null {
    if (this.#endpoints.closing.aborted) return closedFailure;
    const problem = whyNotStorable(key, value);
    if (problem === null) return null;
    return {
      code: "HOLDFAST_STORE_REFUSED",
      retryable: false,
      problem,
      advice: "this is a bug: report it with the agent's log",
      certain: true,
      next: "give-up",
    };
  }

  #unknown(key: string, failure: Failure): CasOutcome {
    const { message } = this.#toError(`write ${JSON.stringify(key)}`, failure);
    return {
      kind: "unknown",
      because: `${message} (${failure.certain ? "certainly not" : "perhaps"} written)`,
      lasting: !failure.retryable || failure.code === "HOLDFAST_STORE_FULL",
    };
  }

  #toError(action: string, { code, retryable, problem, advice }: Failure, cause?: unknown): StoreError {
    const message = `cannot ${action} in etcd at ${this.#endpoints.names}: ${problem}; ${advice}`;
    return new StoreError(code, retryable, message, cause instanceof EtcdFailure ? cause.cause : cause);
  }
}

/** Builds a transaction that writes or deletes the record if `condition` holds, and reads it otherwise. */
function swapIf(
  key: Uint8Array,
  value: string | null,
  condition: Pick<MessageInitShape<typeof CompareSchema>, "target" | "targetUnion">,
) {
  return {
    compare: [{ result: Compare_CompareResult.EQUAL, key, ...condition }],
    success: [
      value === null
        ? { request: { case: "requestDeleteRange", value: { key } } }
        : { request: { case: "requestPut", value: { key, value: encode(value) } } },
    ],
    failure: [{ request: { case: "requestRange", value: { key } } }],
  } as const satisfies MessageInitShape<typeof TxnRequestSchema>;
}

const closedFailure: Failure = {
  code: "HOLDFAST_STORE_CLOSED",
  retryable: false,
  problem: "it was closed",
  advice: "open it again",
  certain: true,
  next: "give-up",
};

function revisionOf(header: ResponseHeader | undefined): Revision {
  if (header === undefined) throw new Error("etcd sent an answer without a header");
  return Number(header.revision);
}
