/** Edges are told whether SQL sessions may continue after a change of primary. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { rolesRound } from "../../src/agent/checks/rounds.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import { edit, exampleText, topologyOf } from "../core/config/text.ts";
import { timedRuntime } from "../runtime/runtimes.ts";

const three = exampleText("three-regions.yaml");
const everywhere = edit(
  three,
  "  members: # the first",
  "  writes: everywhere\n  tables: { carts: {} }\n  members: # the first",
);

for (const [text, outlives] of [
  [three, true],
  [everywhere, false],
] as const)
  test(`sessions ${outlives ? "go on at the next primary" : "do not go over to a region that may lack their rows"}`, async () => {
    const topology = topologyOf(text);
    const ending = new AbortController();
    const reported: boolean[] = [];
    const parts = {
      members: new Map([
        ["pg-west", { database: { roleKeys: async () => ({ storedKeys: { app: "key" } }) } }],
      ]),
      planes: {
        async sendRoleKeys(_: string, { isSynchronous }: { readonly isSynchronous: boolean }) {
          reported.push(isSynchronous);
          ending.abort();
        },
      },
    };
    const runtime = timedRuntime({}, ending.signal);
    rolesRound(parts as unknown as AgentParts, topology, 1000, runtime);
    await runtime.ended;
    assert.deepEqual(reported, [outlives]);
  });
