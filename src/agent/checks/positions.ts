/**
 * Reads a member's WAL position whenever its gate asks for it (OWNWRITES-1). Edges have no login of their own and never call an agent,
 * so the agent keeps a request open at the gate.
 */
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { storesWithLocalReads } from "../../core/traffic/distance/own-writes.ts";
import type { PositionReading } from "../../ports/router.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import type { AgentParts } from "../parts.ts";

/** Limits the work of the agent, whatever the number of requests. A longer interval delays responses to writes. */
const readEveryMs: SpanMs = 4;
const readTimeoutMs: SpanMs = 400;
const reconnectAfterMs: SpanMs = 250;

export function startPositionReads(
  { members }: Pick<AgentParts, "members">,
  topology: Topology,
  runtime: Runtime,
): void {
  const { clock, signal } = runtime;
  const stores = storesWithLocalReads(topology);
  const names = topology.dataStores.flatMap((store) => (stores.has(store.name) ? store.members : []));
  for (const { name } of names) {
    const { database, gate } = members.get(name) ?? {};
    if (!database?.position || !gate?.nextPositionRequest) continue;
    const [read, nextRequest] = [database.position.bind(database), gate.nextPositionRequest.bind(gate)];
    runtime.every(`reading the WAL position of ${name} for its edge`, reconnectAfterMs, async () => {
      let reading: PositionReading | null = null;
      let nextReadAt = clock.now();
      while (!signal.aborted) {
        const id: number | null = await nextRequest(name, reading, signal);
        reading = null;
        if (id === null) continue;
        if (clock.now() < nextReadAt) await sleep(clock, nextReadAt - clock.now(), signal);
        nextReadAt = clock.now() + readEveryMs;
        reading = { id, position: await read(readTimeoutMs).catch(() => null) };
      }
    });
  }
}
