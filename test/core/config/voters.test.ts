/** Regions without an agent: what they may contain, and the fix for each mistake. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lint } from "../../../src/core/config/analysis/lint.ts";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import { votersOf } from "../../../src/core/model/voters.ts";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");
const witness = exampleText("two-regions-and-witness.yaml");
const bare = (name: string) =>
  `---\napiVersion: holdfast/v1\nkind: Region\nmetadata: { name: ${name} }\nspec: { jurisdiction: eu }\n`;
const withEndpoint = (text: string, region: string, port: number) =>
  edit(
    text,
    "  endpoints:\n",
    `  endpoints:\n    - { region: ${region}, url: "http://127.0.0.1:${port}" }\n`,
  );

test("97 regions that serve without an agent change nothing about votes", () => {
  let text = three;
  for (let index = 0; index < 97; index++) {
    text = withEndpoint(text, `far-${index}`, 30_000 + index) + bare(`far-${index}`);
  }
  const topology = topologyOf(text);
  assert.equal(topology.regions.length, 100);
  assert.deepEqual(votersOf(topology), votersOf(topologyOf(three)));
  const ofVotes = (from: string) =>
    lint(topologyOf(from), { roundTripMs: 2 }).filter(({ code }) => /^voters|majority/.test(code));
  assert.deepEqual(ofVotes(text), ofVotes(three));
  const withoutEdge = lint(topology, { roundTripMs: 2 }).filter(({ code }) => code === "edge-missing");
  assert.deepEqual(
    withoutEdge.map(({ text }) => text),
    [
      "it serves requests but has no edge, like 96 other regions without an agent, so requests reach it only through another region",
    ],
  );
});

for (const [what, text, message, hint] of [
  [
    "a member in a region without an agent",
    edit(three, "  agent: 127.0.0.1:7402\n", ""),
    /^member "[\w-]+" is in "[\w-]+", which has no agent$/,
    /give the region one \(spec.agent\), or put/,
  ],
  [
    "a witness without an agent",
    edit(witness, /role: witness[\s\S]*?( {2}agent: \S+\n)/.exec(witness)?.[1] ?? "none", ""),
    /^witness "[\w-]+" has no agent$/,
    /a witness needs an agent to monitor and vote: add its address, such as agent: 10\.1\.0\.5:7400/,
  ],
  [
    "a file without any agent",
    three.replaceAll(/^ {2}agent: .*\n/gm, ""),
    /^no region has an agent$/,
    /agents decide by majority: add spec\.agent to three regions, such as 10\.1\.0\.5:7400/,
  ],
  [
    "a HAProxy in a region without an agent",
    `${three}${bare("far")}---\napiVersion: holdfast/v1\nkind: Router\nmetadata: { name: far-proxy }\nspec:\n  region: far\n  plane: { haproxy: { http: "127.0.0.1:30100", stateDir: state/far } }\n`,
    /^"far-proxy" is in "far", which has no agent$/,
    /a Router gets its routing tables from an agent on the same machine: give the region one \(spec\.agent\), or use an Edge/,
  ],
] as const)
  test(`${what} is rejected with a fix`, () => {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid");
    const problem = compiled.problems.find((one) => message.test(one.message));
    assert.ok(problem, compiled.problems.map((one) => one.message).join("\n"));
    assert.match(problem.hint, hint);
  });

test("adding an agent warns that the number of votes changes, and adding a region without one does not", () => {
  const before = topologyOf(withEndpoint(three, "far", 30_000) + bare("far"));
  const agent = edit(bare("far"), "jurisdiction: eu", 'jurisdiction: eu, agent: "127.0.0.1:7499"');
  const voting = topologyOf(withEndpoint(three, "far", 30_000) + agent);
  const bewares = (from: typeof before, to: typeof before) =>
    diffTopologies(from, to)
      .filter(({ path }) => path.startsWith("Region/far"))
      .map(({ beware }) => beware);
  assert.deepEqual(bewares(topologyOf(three), before), [""]);
  assert.match(bewares(topologyOf(three), voting).join(), /^the number of votes changes/);
  assert.match(bewares(before, voting).join(), /^the number of votes changes/);
});
