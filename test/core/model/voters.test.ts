/** VOTER-1, VOTER-2: who votes, how many decide, and that a lease is counted one way by agents with different files. */

import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import {
  edgesTendedIn,
  isPromiseQuorum,
  isVoteQuorum,
  majorityOf,
  votersOf,
  votersOn,
} from "../../../src/core/model/voters.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";

const names = ["a", "b", "c", "d", "e", "f", "g"];
const some = fc.subarray(names, { minLength: 1 });
const fileOf = (voters: readonly string[]) => ({
  regions: names.map((name) => ({
    name,
    ...(voters.includes(name) && { agent: { host: name, port: 7400 } }),
  })),
});

test("regions without an agent count for nothing, however many there are", () => {
  const topology = topologyOf({ ...plainShape, bystanders: 97 });
  assert.equal(topology.regions.length, 100);
  assert.deepEqual(votersOf(topology), ["west", "central", "east"]);
  assert.equal(majorityOf(votersOf(topology)), 2);
});

test("a majority is more than half, and no more than that takes", () => {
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

test("who promises the holder and who votes for a claim share a region, whatever the files of both say", () => {
  fc.assert(
    fc.property(some, some, some, some, (ofHolder, ofClaimer, promising, voting) => {
      // The holder counts by its own file, and its renewals name those (VOTER-2).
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

test("a lease that names no voters, as 0.1.0 writes it, is voted on by those of the agent's own file", () => {
  assert.deepEqual(votersOn({}, fileOf(["a", "c"])), [["a"], ["c"]]);
});

test("edges of a region without an agent are tended by every agent, the others by their own", () => {
  const topology = topologyOf({ ...plainShape, bystanders: 1, edges: 3 });
  const [edge] = topology.edges;
  assert.ok(edge);
  const away = { ...edge, name: "edge-away", region: "bystander-1" };
  const tended = (region: string) =>
    edgesTendedIn({ ...topology, edges: [...topology.edges, away] }, region).map(({ name }) => name);
  assert.deepEqual(tended("west"), ["edge-west", "edge-away"]);
  assert.deepEqual(tended("central"), ["edge-central", "edge-away"]);
});

test("VOTER-5: however the hosts are split, one side cannot promise while the other votes", () => {
  const sides = fc.array(fc.array(fc.boolean(), { minLength: 1, maxLength: 5 }), {
    minLength: 1,
    maxLength: 5,
  });
  fc.assert(
    fc.property(sides, (regions) => {
      const voters = regions.map((hosts) => hosts.map(String));
      assert.ok(
        !isPromiseQuorum(voters, (side) => side === "true") ||
          !isVoteQuorum(voters, (side) => side === "false"),
      );
    }),
  );
});

test("VOTER-5: the survivor of two hosts votes for its region, and many hosts are one vote", () => {
  const voters = votersOn({ voters: ["a", "a/a2", "a/a3", "a/a4", "b/b1", "b/b2", "c"] }, fileOf([]));
  assert.ok(isVoteQuorum(voters, (host) => host === "b2" || host === "c"));
  assert.ok(!isVoteQuorum(voters, (host) => host.startsWith("a")));
});
