/** A region has what its declared standby mode needs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const plan = `---
apiVersion: holdfast/v1
kind: Plan
metadata:
  name: scale
spec:
  steps:
    - { name: out, do: { command: { run: scale-out } } }
`;
const example = `${exampleText("three-regions.yaml")}${plan}`;
const north = (lines: string) =>
  edit(example, "  agent: 127.0.0.1:7403\n", `  agent: 127.0.0.1:7403\n  ${lines}\n`);
const far = (standby: string) =>
  `${example}---\napiVersion: holdfast/v1\nkind: Region\nmetadata:\n  name: far\nspec: { jurisdiction: eu, role: standby, standby: ${standby} }\n`;

test("a warm standby region compiles with its scale-up plan and its time limit", () => {
  const { regions } = topologyOf(north("role: standby\n  standby: { mode: warm, plan: scale, within: 5m }"));
  assert.deepEqual(regions.at(-1)?.standby, { mode: "warm", plan: "scale", withinMs: 300_000 });
  assert.ok(!("standby" in (regions[0] ?? {})), "the digest of a topology without it stays the same");
});

test("a standby mode that the region cannot support is rejected at its line", () => {
  const cases = [
    [north("standby: { mode: hot }"), /"eu-north" is declared hot, but has the role active/],
    [north("role: standby\n  standby: { mode: warm }"), /names no plan/],
    [north("role: standby\n  standby: { mode: hot, plan: scale }"), /names a plan/],
    [north("role: standby\n  standby: { mode: warm, plan: scail }"), /no Plan has the name "scail"/],
    [north("role: standby\n  standby: { mode: archive, plan: scale }"), /has a member/],
    [far("{ mode: archive, plan: scale }"), /no data store has an archive/],
    [far("{ mode: pilot-light, plan: scale }"), /has no member/],
    [far("{ mode: hot }"), /has no endpoint/],
  ] as const;
  for (const [text, message] of cases) {
    const compiled = compile(text);
    const problem =
      compiled.kind === "valid" ? undefined : compiled.problems.find((one) => message.test(one.message));
    assert.match(text.split("\n")[(problem?.line ?? 0) - 1] ?? "", /standby: \{/, String(message));
  }
});
