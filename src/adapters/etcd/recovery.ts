/** Tells etcd clusters apart by their record `recovery`: after a recovery, the endpoints may belong to two of them. */
import type { CallOptions } from "@connectrpc/connect";
import { recordKeys } from "../../core/model/record.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import type { AccessSource } from "./access.ts";
import type { Clients } from "./connections.ts";
import { Endpoints, type EndpointsOptions } from "./endpoints.ts";
import { EtcdFailure } from "./failure.ts";
import { decode, keysOf } from "./keys.ts";

export interface MemberReader {
  readonly endpoint: string;
  /** Returns the record's text, even if the member has no quorum. Returns null if it has none, or does not respond. */
  readRecovery(): Promise<string | null>;
  close(): void;
}

/** Half of it is for the connection, which is enough between continents with one lost packet. */
const readTimeoutMs = 4000;

export function openMemberReader(endpoint: string, topology: string, access: AccessSource): MemberReader {
  const member = new Endpoints({ endpoints: [endpoint], access, callTimeoutMs: readTimeoutMs });
  return {
    endpoint,
    readRecovery: () => member.tryOnce((clients, options) => readRecovery(topology, clients, options, true)),
    close: () => member.close(),
  };
}

/** RECOVERY-1. Accepts only the cluster of the recovery `id`, or, for an empty string, one that was never recovered. */
export function onlyClusterOf(topology: string, id: string): NonNullable<EndpointsOptions["checkCluster"]> {
  return async (clients, options) => {
    const text = await readRecovery(topology, clients, options, false);
    if (((jsonIfAny(text ?? "{}") as { readonly id?: string } | null)?.id ?? "") !== id)
      throw new EtcdFailure({
        code: "HOLDFAST_STORE_UNREACHABLE",
        retryable: true,
        problem: "a member and this host know different recoveries of the control store",
        advice:
          'run "holdfast join" on the host that missed the last one; if the store has lost its data, run "holdfast server store recover"',
        certain: false,
        next: "elsewhere",
      });
  };
}

async function readRecovery(
  topology: string,
  { kv }: Clients,
  options: CallOptions,
  serializable: boolean,
): Promise<string | null> {
  const headers = new Headers(options.headers);
  if (serializable) headers.delete("hasleader");
  const { kvs } = await kv.range(
    { key: keysOf(topology).of(recordKeys.recovery), serializable },
    { ...options, headers },
  );
  return kvs[0] === undefined ? null : decode(kvs[0].value);
}
