/** The one real failover of the fast tier: agents, fencers, edges and PostgreSQL in three regions, under load. */

import { flushCompileCache } from "node:module";
import { test } from "node:test";
import { assertDrill } from "./demo-drill.ts";

// In a new clone, each of the three agents and edges would otherwise compile these modules itself.
await Promise.all([import("../../src/agent/process/main.ts"), import("../../src/edge/edge.ts")]);
flushCompileCache();

test(
  "when a region is killed no acknowledged write is lost, no idempotent request fails, and it returns",
  { timeout: 400_000 },
  () => assertDrill("region-kill"),
);
