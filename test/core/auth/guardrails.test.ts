/** Each guardrail against each action: what it rejects, with which message, and what it allows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkGuardrails, isOverridden } from "../../../src/core/auth/guardrails.ts";
import { type Action, approvalRefusal, rules } from "../../../src/core/auth/rules.ts";
import { type Guardrail, guardedActions, type Refusal } from "../../../src/core/model/access/guardrail.ts";
import type { Actor, Subject } from "../../../src/core/model/access/users.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { type Seen, seen, topology } from "../../features/plans/decisions/seen.ts";

const everything = { acts: [], regions: [], services: [], dataStores: [] };

function judge(refuse: Refusal, act: Action, on: Subject, more: Partial<Guardrail> = {}, now: Seen = {}) {
  const guardrail: Guardrail = {
    name: "calm",
    about: "the shops are full",
    liftedBy: "admin",
    ...everything,
    refuse,
    ...more,
  };
  const view = seen(now);
  return checkGuardrails([{ act, on }], {
    topology: { ...topology, guardrails: [guardrail] },
    view,
    now: "2026-12-23T03:55:50.000Z",
  });
}

/** The end of the refusal's message, or empty if the action is allowed. */
const reportOf = (...given: Parameters<typeof judge>) =>
  judge(...given)?.because.replace(/^.*\): /, "") ?? "";

const west = { region: "west", dataStore: storeName };
const frozen: Refusal = { kind: "between", from: "2026-12-20", until: "2027-01-02T06:00Z" };

test("a change freeze rejects every planned change, and no action that resolves an outage", () => {
  for (const act of Object.keys(rules) as Action[]) {
    const isPlanned = guardedActions.some((one) => one === act);
    assert.equal(
      reportOf(frozen, act, west),
      isPlanned ? "changes are frozen from 2026-12-20 until 2027-01-02T06:00Z" : "",
      act,
    );
  }
  for (const [from, until] of [
    ["2026-12-23T03:56Z", "2027-01-01"],
    ["2026-12-01", "2026-12-23"],
    ["2026-12-01", "2026-12-23T03:55Z"],
  ] as const)
    assert.equal(reportOf({ kind: "between", from, until }, "apply", {}), "", `${from} to ${until}`);
});

test("each guardrail rejects the actions that it forbids, with its name and reason", () => {
  const moves: readonly Action[] = ["switchover", "failback"];
  const table: readonly (readonly [Refusal, readonly Action[], RegExp])[] = [
    [{ kind: "always" }, guardedActions, /a second user must confirm it$/],
    [frozen, guardedActions, /changes are frozen from 2026-12-20 until/],
    [
      { kind: "fewerRegions", than: 3 },
      guardedActions,
      /could take .* over afterwards, but at least 3 must be able to$/,
    ],
    [{ kind: "outside", jurisdictions: ["elsewhere"] }, moves, /west is in /],
  ];
  for (const [refuse, forbidden, why] of table)
    for (const act of Object.keys(rules) as Action[]) {
      const output = judge(refuse, act, west)?.because ?? "";
      const isForbidden = forbidden.some((one) => one === act);
      assert.equal(
        output.startsWith('guardrail "calm" (the shops are full): '),
        isForbidden,
        `${refuse.kind} ${act}`,
      );
      if (isForbidden) assert.match(output, why, act);
    }
});

test("a scoped guardrail ignores actions outside its scope, but applies to installation-wide ones", () => {
  const always: Refusal = { kind: "always" };
  const [service = ""] = topology.services.map(({ name }) => name);
  const table: readonly (readonly [Partial<Guardrail>, Action, Subject, boolean])[] = [
    [{ acts: ["apply"] }, "switchover", west, false],
    [{ acts: ["apply"] }, "apply", {}, true],
    [{ regions: ["east"] }, "drain", { region: "west" }, false],
    [{ regions: ["west"] }, "drain", { region: "west" }, true],
    [{ regions: ["west"] }, "switchover", { region: "central", dataStore: storeName }, true],
    [{ regions: ["east"] }, "switchover", { region: "central", dataStore: storeName }, false],
    [{ services: [service] }, "switchover", { dataStore: storeName }, true],
    [{ services: ["other"] }, "switchover", { dataStore: storeName }, false],
    [{ services: ["other"] }, "apply", {}, true],
    [{ dataStores: ["other"] }, "restart", { dataStore: storeName }, false],
  ];
  for (const [more, act, on, isRefused] of table)
    assert.equal(reportOf(always, act, on, more) !== "", isRefused, `${JSON.stringify(more)} ${act}`);
});

test("a change that would leave too few takeover regions is rejected, and the remaining ones are listed", () => {
  const two: Refusal = { kind: "fewerRegions", than: 2 };
  assert.equal(reportOf(two, "switchover", west), "", "the old primary stays as a standby");
  assert.equal(
    reportOf(two, "drain", { region: "west" }),
    "",
    "its primary stays, and two others may take over",
  );
  assert.equal(
    reportOf(two, "drain", { region: "east" }),
    `central could take ${storeName} over afterwards, but at least 2 must be able to`,
  );
  assert.match(reportOf(two, "reseed", { region: "east", dataStore: storeName }), /^central could take/);
  assert.match(reportOf(two, "apply", {}, {}, { dead: ["central", "east"] }), /^no region could take/);
  assert.match(reportOf(two, "switchover", west, {}, { drained: { central: 1 } }), /^east could take/);
});

test("a primary stays in its jurisdiction, even if the agents would choose the target", () => {
  const only = (jurisdictions: readonly string[]): Refusal => ({ kind: "outside", jurisdictions });
  const jurisdiction = topology.regions[0]?.jurisdiction ?? "";
  assert.equal(reportOf(only([jurisdiction]), "switchover", west), "");
  assert.match(reportOf(only(["elsewhere"]), "switchover", west), /^west is in /);
  assert.match(
    reportOf(only(["elsewhere"]), "switchover", { dataStore: storeName }),
    /could get the primary: name a region with --to/,
  );
  assert.equal(reportOf(only(["elsewhere"]), "restart", west), "");
});

test("an admin can override more guardrails than an approver, break-glass overrides both, and some cannot be overridden", () => {
  const grant = { role: "operator", services: [], regions: [] } as const;
  const actors: readonly Actor[] = [
    { name: "alice", how: "token", grant },
    { name: "alice", how: "token", grant, confirmedBy: "bob", confirmedAs: "approver" },
    { name: "alice", how: "token", grant, confirmedBy: "carol", confirmedAs: "admin" },
    { name: "alice", how: "break-glass", grant },
  ];
  const lifted = (liftedBy: Guardrail["liftedBy"]) =>
    actors.map((actor) =>
      isOverridden(judge({ kind: "always" }, "apply", {}, { liftedBy }) ?? assert.fail(), actor),
    );
  assert.deepEqual(lifted("approver"), [false, true, true, true]);
  assert.deepEqual(lifted("admin"), [false, false, true, true]);
  assert.deepEqual(lifted("nobody"), [false, false, false, false]);
});

test("a plan must be approved by a user other than the one who started it", () => {
  const actor = (name: string, role: Actor["grant"]["role"], how: Actor["how"] = "token"): Actor => ({
    name,
    how,
    grant: { role, services: [], regions: [] },
  });
  const grant = { role: "approver", services: [], regions: [] } as const;
  const accounts = [{ ...grant, name: "robot", kind: "service", by: "anna", at: 1, tokens: [] }] as const;
  const why = (who: Actor, starter = "anna") => approvalRefusal(who, starter, { accounts });
  assert.equal(why(actor("ben", "approver")), "");
  assert.match(why(actor("anna", "admin")), /^anna has started the plan/);
  assert.match(why(actor("anna", "admin"), "anna, confirmed by ben"), /^anna has started the plan/);
  assert.match(why(actor("olga", "operator")), /needs approver or admin, and olga is operator/);
  assert.match(why(actor("robot", "approver")), /not a user/);
  assert.equal(why(actor("anna", "admin", "break-glass")), "");
});

test("overriding one guardrail does not override a stricter one, in either order", () => {
  const against = (act: "drain" | "switchover", liftedBy: Guardrail["liftedBy"]): Guardrail => ({
    ...everything,
    name: liftedBy,
    about: "",
    acts: [act],
    refuse: { kind: "always" },
    liftedBy,
  });
  const steps = [
    { act: "drain", on: west },
    { act: "switchover", on: west },
  ] as const;
  for (const stricter of ["admin", "nobody"] as const) {
    const both = [against("drain", "approver"), against("switchover", stricter)];
    for (const guardrails of [both, both.toReversed()]) {
      const guarded =
        checkGuardrails(steps, { topology: { ...topology, guardrails }, view: seen({}), now: "" }) ??
        assert.fail();
      const lifts = (confirmedAs: string) => isOverridden(guarded, { confirmedAs } as Actor);
      assert.deepEqual([lifts("approver"), lifts("admin")], [false, stricter === "admin"]);
      for (const { name } of both) assert.ok(guarded.because.includes(`"${name}"`));
    }
  }
});
