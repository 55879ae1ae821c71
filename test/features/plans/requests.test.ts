/** Starts of plans that include one another, from agents that share a real control store. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { digest, recordSignerOf, SecretsDirectory } from "../../../src/adapters/adapters.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { expandPlan } from "../../../src/features/plans/decisions/expand.ts";
import { watchRuns } from "../../../src/features/plans/record.ts";
import { createRunRequests } from "../../../src/features/plans/requests.ts";
import { composed, sha256 } from "../../agent/three-regions.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { openSharedStore } from "../auth/region.ts";
import { seen } from "./decisions/seen.ts";

const request = { request: { url: "http://127.0.0.1:1/" } };
const plans = {
  migrate: request,
  other: request,
  release: { plan: { name: "migrate" } },
  hotfix: { plan: { name: "migrate" } },
};

test("of simultaneously started plans that include the same plan, only one runs, and an unrelated plan can still start", async () => {
  const documents = Object.entries(plans).map(
    ([name, act]) =>
      `\n---\napiVersion: holdfast/v1\nkind: Plan\nmetadata: { name: ${name} }\nspec: ${JSON.stringify({ steps: [{ name: "first", do: act }] })}`,
  );
  const compiled = compileTopology(
    { text: composed() + documents.join(""), file: "test", baseDir: "/" },
    sha256,
  );
  assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  try {
    const seal = recordSignerOf(new SecretsDirectory(join(root, "secrets")));
    const marks = { read: () => ({}), keep: async () => undefined };
    const view = () => seen({});
    const expand = (name: string) =>
      expandPlan({ topology: compiled.topology, view: view(), past: {}, whyNoDrain: () => "" }, name);
    const start = async (plan: string) => {
      const runtime = manualRuntime({ store });
      const orders = createRunRequests(runtime, watchRuns(runtime, { seal, marks }), {
        digest,
        whyNoDrain: () => null,
        view,
        expand,
      });
      const outcome = await orders.start(
        plan,
        { plan, by: "operator", why: "a test" },
        AbortSignal.timeout(30_000),
      );
      return outcome.kind === "refused" ? outcome.problem.code : outcome.kind;
    };
    const outcomes = await Promise.all(["migrate", "release", "hotfix"].map(start));
    assert.deepEqual(outcomes.sort(), ["HOLDFAST_REQUEST_CONFLICT", "HOLDFAST_REQUEST_CONFLICT", "taken"]);
    assert.equal(await start("other"), "taken");
  } finally {
    await store.close();
  }
});
