/** The status of one etcd member, with its leader. It is for measurements, and never for decisions. */
import type { SpanMs } from "../../core/model/time.ts";
import { Endpoints, type EndpointsOptions } from "./endpoints.ts";
import { toFailure } from "./failure.ts";

export interface EtcdStatus {
  readonly endpoint: string;
  readonly version: string;
  /** Hexadecimal IDs. `leader` is 0 if the member knows of no leader. */
  readonly cluster: string;
  readonly member: string;
  readonly leader: string;
  /** Rises with each election. */
  readonly raftTerm: number;
  readonly bytes: number;
}

/**
 * Resolves with null on a timeout, or with `refused` if the member responds, but shows its status only to a
 * user with the role root. etcd 3.5.28 and some later versions do this with authentication on.
 */
export async function fetchEtcdStatus(
  options: EndpointsOptions,
  endpoint: string,
  timeoutMs: SpanMs,
): Promise<EtcdStatus | "refused" | null> {
  const endpoints = new Endpoints({ ...options, endpoints: [endpoint], callTimeoutMs: timeoutMs });
  try {
    const { header, version, leader, raftTerm, dbSize } = await endpoints.call(
      ({ maintenance }, call) => maintenance.status({}, call),
      { signal: AbortSignal.timeout(timeoutMs), repeatable: true },
    );
    return {
      endpoint,
      version,
      cluster: (header?.clusterId ?? 0n).toString(16),
      member: (header?.memberId ?? 0n).toString(16),
      leader: leader.toString(16),
      raftTerm: Number(raftTerm),
      bytes: Number(dbSize),
    };
  } catch (error) {
    // The caller counts the responses, and the store itself reports why one is missing.
    const { code, problem } = toFailure(error);
    return code === "HOLDFAST_STORE_DENIED" && problem.includes("permission denied") ? "refused" : null;
  } finally {
    endpoints.close();
  }
}
