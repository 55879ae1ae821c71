/** Identifies a topology by everything that a rollout can change. */
import type { Topology } from "../../core/model/topology.ts";
import { digest } from "../../host/digest.ts";
import { fieldsOutsideDigest } from "./decisions/outside-digest.ts";

export function baseOf(topology: Topology): string {
  // The base identifies a text, whichever release has stored it.
  const { defaults: _defaults, ...fields } = fieldsOutsideDigest(topology);
  return digest(JSON.stringify([topology.digest, fields])).slice(0, 12);
}
