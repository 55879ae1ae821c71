/** While a 0.1.0 agent runs alongside this version, every record and message is one that 0.1.0 accepts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { z } from "zod";
import type { Command } from "../../src/core/machine/command.ts";
import { splitKey } from "../../src/core/model/record.ts";
import type { RoutingTable } from "../../src/core/model/routing.ts";
import { compileTable } from "../../src/core/traffic/compile.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { textDigest, World } from "../../src/sim/world.ts";
import { topologyArb } from "../core/config/arbitrary.ts";
import {
  noticeOfFirstVersion,
  questionOfFirstVersion,
  recordsOfFirstVersion,
  routeOfFirstVersion,
  tableOfFirstVersion,
} from "./first-version.ts";

function assertTaken(schema: z.ZodType | undefined, given: unknown, what: string): void {
  const taken = schema?.safeParse(JSON.parse(JSON.stringify(given)));
  assert.equal(taken?.success, true, `0.1.0 refuses ${what}: ${taken?.error?.message}`);
}

function assertTableTaken(table: RoutingTable): void {
  assertTaken(tableOfFirstVersion, { table, keyId: "k", signature: "s" }, "a routing table");
  for (const [name, route] of Object.entries(table.services))
    assertTaken(routeOfFirstVersion.loose(), route, `the route of ${name}`);
}

/** The kind of the observed target, or null if the observation stays in its region. */
function check(command: Command, from: string): string | null {
  switch (command.kind) {
    case "write": {
      const [room] = splitKey(command.key);
      assertTaken(recordsOfFirstVersion[room], command.record, command.key);
      return room;
    }
    case "publish":
      assertTableTaken(command.table);
      return "routing";
    case "ask-peers": {
      const { dataStore, epoch, revision } = command;
      assertTaken(questionOfFirstVersion, { from, dataStore, epoch, revision }, "a question");
      return "question";
    }
    case "tell-seal":
      assertTaken(noticeOfFirstVersion, { member: command.member, ...command.told }, "a notice");
      return "notice";
    default:
      return null;
  }
}

test("failures and planned changes produce no record or message that a 0.1.0 agent would reject", () => {
  const seen = new Set<string | null>();
  for (const seed of [3, 4, 8, 15, 23]) {
    const plan = planFor(seed, false, seed === 15 ? "fitted" : undefined);
    const world = new World({ ...plan.world, firstVersionIn: "central" });
    new FaultInjector(world).plan(plan.faults);
    const { onTransition } = world;
    world.onTransition = (agent, before, event, after, commands) => {
      for (const command of commands) seen.add(check(command, agent.region));
      onTransition.call(world, agent, before, event, after, commands);
    };
    world.run(seconds(25));
  }
  for (const kind of ["lease", "agent", "incident", "routing", "notice"]) assert.ok(seen.has(kind), kind);
});

test("0.1.0 edges accept the table of any topology that 0.1.0 supports", async () => {
  await fc.assert(
    fc.property(topologyArb, (some) => {
      const facts = { stores: {}, regions: {}, health: {}, modes: {} };
      const topology = { ...some, digest: "t" };
      const issue = { previous: null, issuedAt: 0, issuedBy: "a", digest: textDigest };
      assertTableTaken(compileTable({ topology, facts, ...issue }));
    }),
  );
});
