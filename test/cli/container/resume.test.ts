/** A restarted container takes its primary back, also if a request to its agent fails. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Connection } from "../../../src/cli/connect.ts";
import { resume } from "../../../src/cli/container/handover.ts";
import { restartMarker } from "../../../src/cli/container/handover-step.ts";
import { HoldfastError } from "../../../src/core/model/error-code.ts";

type Fault = "end-response-lost" | "refused" | "unreachable" | "moved-by-operator";

/** Host a handed its primary to b before it restarted. The fault occurs once. */
async function resumeWith(fault: Fault) {
  const hosts = ["a", "b", "c"];
  const unreachable = new HoldfastError("HOLDFAST_AGENT_UNREACHABLE", "timed out");
  let [primary, epoch, failbacks] = ["b", 2, 0];
  let drains = [{ maintenance: { led: ["db"] }, why: restartMarker }];
  const member = (name: string) => ({
    name,
    region: name,
    role: name === primary ? "primary" : "standby",
    streaming: true,
  });
  const client = {
    status: () => ({
      routing: {},
      dataStores: [{ name: "db", epoch, members: hosts.map(member) }],
      regions: hosts.map((name) => ({ name, agentAlive: true, drains: name === "a" ? drains : [] })),
    }),
    drain() {
      drains = [];
      if (fault === "end-response-lost") throw unreachable;
      return {};
    },
    submit({ toRegion }: { toRegion: string }) {
      if (++failbacks > 1 || fault === "end-response-lost") {
        [primary, epoch] = [toRegion, epoch + 1];
        return { status: "succeeded" };
      }
      if (fault === "unreachable") throw unreachable;
      if (fault === "moved-by-operator") [primary, epoch] = ["c", epoch + 1];
      return { status: "refused" };
    },
  };
  const ask = async (question: (client: unknown) => unknown) => await question(client);
  await resume(
    { connection: { ask } as Connection, host: "a", checkQuorum: async () => null, log: () => undefined },
    new AbortController().signal,
  );
  return { primary, failbacks };
}

describe("a restarted container that hosted the primary", { concurrency: true }, () => {
  for (const [name, fault, primary, failbacks] of [
    ["fails back if the maintenance ended without a response", "end-response-lost", "a", 1],
    ["retries a refused failback", "refused", "a", 2],
    ["retries a failback that did not reach the agent", "unreachable", "a", 2],
    ["does not undo a later change of primary", "moved-by-operator", "c", 1],
  ] as const)
    test(name, async () => assert.deepEqual(await resumeWith(fault), { primary, failbacks }));
});
