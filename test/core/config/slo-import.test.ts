/** Importing OpenSLO: what a topology can represent, and the location of everything that it cannot. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openSlo } from "../../../src/core/config/slo.ts";
import { importOpenSlo } from "../../../src/core/config/slo-import.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { composed, sha256, threeRegions } from "../../agent/three-regions.ts";

const topology = { file: "holdfast.yaml", text: `# kept\n${composed()}` };
const [service] = threeRegions().services;
const name = service?.name ?? "";

const slo = (more: string, kind = "SLO") =>
  `apiVersion: openslo/v1
kind: ${kind}
metadata: { name: a }
spec:
  service: ${name}
  budgetingMethod: Occurrences
${more}`;

function read(text: string) {
  const { problems, ...rest } = importOpenSlo(topology, { file: "slo.yaml", text });
  return { ...rest, problems: problems.map(({ line, message }) => `${line}: ${message}`) };
}

test("exported OpenSLO imports without problems, and leaves the topology unchanged", () => {
  const { taken, problems, text } = read(openSlo(threeRegions()));
  assert.deepEqual(
    taken.map(({ availability }) => availability),
    [0.99],
  );
  assert.deepEqual(problems, []);
  const compiled = compileTopology({ text, file: "x", baseDir: "/" }, sha256);
  assert.equal(compiled.kind === "valid" && compiled.topology.digest, threeRegions().digest);
});

test("importing a target changes only the availability, and keeps comments", () => {
  const { text, taken } = read(slo("  objectives: [{ targetPercent: 99.95 }]\n"));
  assert.deepEqual(taken, [{ service: name, before: "0.99", availability: 0.9995 }]);
  assert.equal(text, topology.text.replace("availability: 0.99", "availability: 99.95%"));
  assert.match(text, /^# kept/);
});

test("OpenSLO is read despite code fences, CR line endings, non-breaking spaces and quoted numbers", () => {
  const plain = slo("  objectives: [{ target: 0.95 }]\n");
  for (const text of [
    `\`\`\`yaml\n${plain}\`\`\`\n`,
    plain.replaceAll("\n", "\r"),
    plain.replaceAll(": ", ":\u00a0"),
    plain.replace("0.95", '"0.95"'),
  ])
    assert.deepEqual(read(text).taken, [{ service: name, before: "0.99", availability: 0.95 }], text);
});

test("each unsupported OpenSLO construct is reported with its line", () => {
  const { text, taken, problems } = read(
    [
      slo(`  indicator: { spec: { ratioMetric: { good: {}, total: {} } } }
  timeWindow: [{ duration: 1M, isRolling: false }]
  alertPolicies: [{ alertPolicyRef: x }]
  objectives:
    - target: 0.98
    - target: 0.999
    - { op: lte, value: 200, target: 0.9 }
    - target: 12
`),
      slo("", "AlertPolicy"),
      slo("  objectives: [{ target: 0.9 }]\n").replace(`service: ${name}`, "service: nowhere"),
      slo("  objectives: [{ target: 0.9 }]\n").replace("Occurrences", "Timeslices"),
      slo("").replace("openslo/v1", "openslo/v1alpha"),
    ].join("---\n"),
  );
  assert.deepEqual(
    taken.map(({ availability }) => availability),
    [0.999],
  );
  assert.match(text, /availability: 99\.9%/);
  assert.deepEqual(problems, [
    "7: this indicator is not imported",
    "8: this time window is not imported",
    "9: alert policies are not imported",
    `11: ${name} has a stricter objective`,
    "13: an objective for a threshold is not imported",
    "14: no usable target",
    "17: AlertPolicy is not imported",
    "27: the topology has no service nowhere",
    "36: Timeslices is not imported",
    "39: not read: openslo/v1alpha",
  ]);
});

test("an invalid or empty OpenSLO file changes nothing", () => {
  for (const text of ["", "a: [", "just words", "- 1\n- 2\n", slo("  objectives: 7\n")]) {
    const done = read(text);
    assert.deepEqual([done.text, done.taken], [topology.text, []], text);
  }
});
