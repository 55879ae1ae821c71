/** The one real failover of the fast tier: agents, fencers, edges and PostgreSQL in three regions, under load. */
import { test } from "node:test";
import { assertDrill } from "./demo-drill.ts";

test(
  "when a region is killed no acknowledged write is lost, no idempotent request fails, and it returns",
  { timeout: 400_000 },
  () => assertDrill("region-kill"),
);
