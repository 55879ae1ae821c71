/** The port `Router` on the simulator's edge. */
import { ownVersionInfo } from "../../../src/core/model/formats.ts";
import type { SignedTable } from "../../../src/core/model/routing.ts";
import { capabilityNames } from "../../../src/core/model/traffic/data-plane.ts";
import type { Router } from "../../../src/ports/router.ts";
import type { Edge } from "../../../src/sim/edge.ts";

const abilities = Object.fromEntries(
  capabilityNames.map((name) => [name, { can: "yes", how: "it is simulated" }]),
) as Router["abilities"];

/** On the disk of each edge. */
const stored = new WeakMap<Edge, SignedTable>();

/** `receive`: called with each table that arrives; false: its signature is invalid. */
export function simulatedRouter(
  edge: Edge,
  ask: <T>(respond: () => T) => Promise<T>,
  receive: (signed: SignedTable) => boolean,
): Router {
  return {
    abilities,
    apply: (signed) =>
      ask(() => {
        const before = edge.table;
        if (!receive(signed) || !edge.apply(signed.table))
          return { kind: "refused", because: "TABLE-1 or TABLE-2", generation: before?.generation ?? 0 };
        stored.set(edge, signed);
        return { kind: edge.table === before ? "unchanged" : "applied", generation: signed.table.generation };
      }),
    current: () => ask(() => stored.get(edge) ?? null),
    inspect: () =>
      ask(() => {
        const { table } = edge;
        const mark = table && { epoch: table.epoch, generation: table.generation, digest: table.digest };
        return { speaks: ownVersionInfo, table: mark, drift: [] };
      }),
    close: async () => {},
  };
}
