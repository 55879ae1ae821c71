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
  test(`edges are told that SQL sessions ${outlives ? "may continue on the next primary of a synchronous data store" : "may not continue in another region of an active-active data store"}`, async () => {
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
