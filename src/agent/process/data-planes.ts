/** The data planes that a region's agent manages: Holdfast's edges and third-party routers. */

import { EdgeRouter, openForeignRouter, prepareForeignRouter, systemClock } from "../../adapters/adapters.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Edge, ThirdPartyRouter, Topology } from "../../core/model/topology.ts";
import type { Log } from "../../runtime/log.ts";
import type { AgentParts } from "../parts.ts";
import { createPlanes } from "../planes.ts";
import { withToken } from "./live-secrets.ts";
import type { AgentSetup } from "./setup.ts";

interface Options extends AgentSetup {
  readonly edges: readonly Edge[];
  readonly routers: readonly ThirdPartyRouter[];
}

export function openPlanes(options: Options): AgentParts["planes"] {
  const { topology, region, edges, routers, secrets, trust, log } = options;
  return createPlanes({
    region,
    clock: systemClock,
    log,
    planes: [
      ...edges.map((edge) => ({
        name: edge.name,
        kind: "edge" as const,
        isAway: hostOf(edge) !== region,
        router: new EdgeRouter(withToken(secrets, { admin: edge.admin, connector: trust.toEdge(edge) })),
      })),
      ...routers.map((router) => ({
        name: router.name,
        kind: router.kind,
        router: openForeignRouter(topology, router, secrets),
      })),
    ],
  });
}

/** Writes HAProxy's configurations. A failure is logged only: the agent's members and edges matter more. */
export async function prepareRouters(
  topology: Topology,
  routers: readonly ThirdPartyRouter[],
  log: Log,
): Promise<void> {
  for (const router of routers) {
    try {
      const { path, outcome } = await prepareForeignRouter(topology, router);
      if (outcome === "written")
        log(
          "warning",
          `wrote the new configuration ${path}: start ${router.kind} with it, or reload ${router.kind} once`,
          {
            router: router.name,
          },
        );
    } catch (error) {
      log("alarm", `cannot write the configuration of ${router.kind} for ${router.name}`, {
        error: String(error),
      });
    }
  }
}
