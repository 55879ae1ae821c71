/** Guardrails apply to the steps that a plan would run in the current state. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createGuard } from "../../../src/agent/api/guard.ts";
import type { Guardrail } from "../../../src/core/model/access/guardrail.ts";
import { expandPlan } from "../../../src/features/plans/decisions/expand.ts";
import { seen, topology } from "../../features/plans/decisions/seen.ts";

test("a switchover guardrail does not block the evacuation of a lost region", () => {
  const guardrail: Guardrail = {
    name: "calm",
    about: "the shops are full",
    regions: [],
    services: [],
    dataStores: [],
    acts: ["switchover"],
    refuse: { kind: "always" },
    liftedBy: "admin",
  };
  const guarded = { ...topology, guardrails: [guardrail] };
  const judge = (dead: readonly string[], now?: "planned" | "unplanned") => {
    const view = seen({ dead });
    const expand = (name: string) =>
      expandPlan({ topology: guarded, view, past: {}, whyNoDrain: () => "" }, name);
    const asked = { act: "run-plan", on: { region: "west" }, did: "start the plan leave west" } as const;
    const body = { plan: "leave west", by: "lead", why: "", now };
    const guard = createGuard({
      topology: guarded,
      view: () => view,
      clock: { wall: () => 1 },
      expand,
      runs: () => [],
    });
    return guard.checkGuardrails(guard.actionsOf(asked, body));
  };
  assert.match(judge([])?.because ?? "", /a second user must confirm it/);
  assert.equal(judge(["west"]), null);
  assert.equal(judge([], "unplanned"), null);
  assert.notEqual(judge(["west"], "planned"), null);
});
