/** VOTER-1, VOTER-2: agents count the same voters and majority for a lease, even with different topologies. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  edgesManagedBy,
  isPromiseQuorum,
  isVoteQuorum,
  majorityOf,
  voterIdsOf,
  votersNext,
  votersOf,
  votersOn,
} from "../../../src/core/model/voters.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { twoRegionShape } from "../../../src/sim/two-regions/plans.ts";

const names = ["a", "b", "c", "d", "e", "f", "g"];
const some = fc.subarray(names, { minLength: 1 });
const fileOf = (voters: readonly string[]) => ({
  regions: names.map((name) => ({
    name,
    ...(voters.includes(name) && { agent: { host: name, port: 7400 } }),
  })),
});

test("regions without an agent do not vote", () => {
  const topology = topologyOf({ ...plainShape, bystanders: 97 });
  assert.equal(topology.regions.length, 100);
  assert.deepEqual(votersOf(topology), ["west", "central", "east"]);
  assert.equal(majorityOf(votersOf(topology)), 2);
});

test("a majority is the smallest number above half", () => {
  for (const [voters, needed] of [
    [1, 1],
    [2, 2],
    [3, 2],
    [4, 3],
    [5, 3],
    [100, 51],
  ] as const)
    assert.equal(majorityOf({ length: voters }), needed);
});

test("a promise quorum and a vote quorum share a region, even with different topologies", async () => {
  await fc.assert(
    fc.property(some, some, some, some, (ofHolder, ofClaimer, promising, voting) => {
      // The holder uses the voters of its own file, and its renewals list them (VOTER-2).
      const record = { voters: votersOf(fileOf(ofHolder)) };
      const promised = votersOf(fileOf(ofHolder)).filter((name) => promising.includes(name));
      const voters = votersOn(record, fileOf(ofClaimer)).flat();
      const voted = voters.filter((name) => voting.includes(name));
      const isExtended = promised.length >= majorityOf(votersOf(fileOf(ofHolder)));
      const isClaimed = voted.length >= majorityOf(voters);
      if (isExtended && isClaimed) assert.ok(promised.some((name) => voted.includes(name)));
    }),
  );
});

test("a 0.1.0 lease without voters falls back to the agent's topology", () => {
  assert.deepEqual(votersOn({}, fileOf(["a", "c"])), [["a"], ["c"]]);
});

test("every agent manages the edges of a region without an agent, and otherwise only its own", () => {
  const topology = topologyOf({ ...plainShape, bystanders: 1, edges: 3 });
  const [edge] = topology.edges;
  assert.ok(edge);
  const away = { ...edge, name: "edge-away", region: "bystander-1" };
  const tended = (region: string) =>
    edgesManagedBy({ ...topology, edges: [...topology.edges, away] }, region).map(({ name }) => name);
  assert.deepEqual(tended("west"), ["edge-west", "edge-away"]);
  assert.deepEqual(tended("central"), ["edge-central", "edge-away"]);
});

test("VOTER-5: however the hosts are split, one side cannot promise while the other votes", async () => {
  const sides = fc.array(fc.array(fc.boolean(), { minLength: 1, maxLength: 5 }), {
    minLength: 1,
    maxLength: 5,
  });
  await fc.assert(
    fc.property(sides, (regions) => {
      const voters = regions.map((hosts) => hosts.map(String));
      assert.ok(
        !isPromiseQuorum(voters, (side) => side === "true") ||
          !isVoteQuorum(voters, (side) => side === "false"),
      );
    }),
  );
});

test("VOTER-5: a region has one vote however many hosts it has, and the survivor of two hosts casts it", () => {
  const voters = votersOn({ voters: ["a", "a/a2", "a/a3", "a/a4", "b/b1", "b/b2", "c"] }, fileOf([]));
  assert.ok(isVoteQuorum(voters, (host) => host === "b2" || host === "c"));
  assert.ok(!isVoteQuorum(voters, (host) => host.startsWith("a")));
});

const twoRegions = topologyOf(twoRegionShape("ab"));
const homeVoters = ["west", "west/west-2", "west/west-3"];

test("VOTER-6: two of the three hosts in the voting region are a quorum, and the other region's hosts do not count", async () => {
  const voters = votersOn({}, twoRegions);
  await fc.assert(
    fc.property(fc.subarray([...votersOf(twoRegions)]), (side) => {
      const isQuorum = 2 <= side.filter((host) => host.startsWith("west")).length;
      assert.equal(
        isVoteQuorum(voters, (host) => side.includes(host)),
        isQuorum,
      );
      assert.equal(
        isPromiseQuorum(voters, (host) => side.includes(host)),
        isQuorum,
      );
    }),
  );
});

test("VOTER-6: the survivors of a control store recovery stay the voters until most hosts of the voting region are back", () => {
  assert.deepEqual(voterIdsOf(twoRegions, ["west-3", "central"]), ["west/west-3"]);
  const voters = voterIdsOf(twoRegions, ["central", "central-2"]);
  assert.deepEqual(voters, ["central", "central/central-2"]);
  for (const [returned, expected] of [
    [[], voters],
    [["west-2"], voters],
    [["west", "west-2"], homeVoters.slice(0, 2)],
    [["west", "west-2", "west-3"], homeVoters],
  ] as const) {
    const alive: readonly string[] = ["central", "central-2", ...returned];
    assert.deepEqual(
      votersNext({ voters }, twoRegions, (host) => alive.includes(host)),
      expected,
    );
  }
});
