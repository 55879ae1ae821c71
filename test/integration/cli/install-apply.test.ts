/** The steps of `holdfast install --apply` on one host, against scripted responses of the agents. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Connection } from "../../../src/cli/connect.ts";
import { requireValid } from "../../../src/cli/topology/topology-file.ts";
import { hasFileChanged, planFor, recordFile, rolloutOf } from "../../../src/cli/unattended/changed-file.ts";
import type { InstallInput } from "../../../src/cli/unattended/input.ts";
import { baseOf } from "../../../src/features/rollout/base.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const service = (name: string, port: number) => `---
apiVersion: holdfast/v1
kind: Service
metadata: { name: ${name} }
spec: { objectives: { availability: 99%, rto: 1m, rpo: 0s }, endpoints: [{ region: west, url: "http://10.1.0.5:${port}" }] }
`;
const layout = readFileSync(new URL("../../../examples/layouts/synchronous.yaml", import.meta.url), "utf8");
const running = layout + service("web", 8080);
const edited = running.replace(/^ {2}# settings: .*/m, "  settings: { work_mem: 8MB }");

/** A host that has converged on `running`. `refusedOnEast` is what the agent of east says to any other file. */
function hostNamed(host: string, agents: { rollout?: object; refusedOnEast?: string } = {}) {
  const configDir = temporaryDirectory();
  const inputOf = (text: string) =>
    ({
      given: { configDir },
      secrets: { host },
      text,
      topology: requireValid(text, join(configDir, "holdfast.yaml")),
    }) as InstallInput;
  const old = inputOf(running);
  recordFile(old);
  const applied: string[] = [];
  const clientOf = (region: string) => ({
    status: async () => ({ regions: [], dataStores: [] }),
    topology: async () => ({ rollout: agents.rollout ?? null, text: running, digest: old.topology.digest }),
    async changeTopology({ act, text }: { act: string; text: string }) {
      const refused = region === "east" && agents.refusedOnEast ? [agents.refusedOnEast] : [];
      if (act === "try") return { lacks: { refused, missing: [] } };
      applied.push(text);
      return { rollout: { number: 1 } };
    },
  });
  type Call = (client: ReturnType<typeof clientOf>) => Promise<unknown>;
  const connection = {
    ask: (call: Call) => call(clientOf(host)),
    askEach: (call: Call) =>
      Promise.all(["west", "east", "north"].map(async (name) => ({ answer: await call(clientOf(name)) }))),
  } as unknown as Connection;
  return {
    old,
    applied,
    plan: (text: string) => planFor(inputOf(text), old.topology, connection),
    step: (text: string) => rolloutOf(inputOf(text), () => connection)(old.topology),
    baseOf: (text: string) => baseOf(inputOf(text).topology),
    digestOf: (text: string) => inputOf(text).topology.digest,
  };
}

const refusal = { reason: "topology-refused", exitCode: 5 };

test("a setting that any agent refuses stops every host and the dry run, and no rollout begins", async () => {
  for (const name of ["west", "east", "north"]) {
    const host = hostNamed(name, { refusedOnEast: "PostgreSQL refuses work_mem" });
    await assert.rejects(host.plan(edited), refusal);
    await assert.rejects(host.step(edited), refusal);
    assert.deepEqual([host.applied, hasFileChanged(host.old)], [[], false]);
  }
});

test("a new service that would take the requests of an existing one is refused, not waited for", async () => {
  const host = hostNamed("west");
  await assert.rejects(host.plan(running + service("api", 8081)), refusal);
  await assert.rejects(host.step(running + service("api", 8081)), refusal);
});

test("INSTALL-5: a revert counts as a change after a run that stopped during the rollout", async () => {
  const first = hostNamed("west");
  assert.equal((await first.step(edited))?.code, "rollout");
  const second = hostNamed("east", { rollout: { number: 1, digest: first.digestOf(edited), ended: null } });
  assert.equal((await second.step(edited))?.code, "rollout");
  assert.deepEqual([first.applied.length, second.applied.length], [1, 0]);
  assert.deepEqual([first.old, second.old].map(hasFileChanged), [true, true]);
});

test("INSTALL-7: a host that has missed a run refuses to apply its file over a later change, but applies a revert", async () => {
  const [converged, file] = [running, edited].map(hostNamed("west").baseOf);
  const after = (by: string, replaced: readonly (string | undefined)[]) =>
    hostNamed("west", { rollout: { number: 2, digest: "later", by, replaced, ended: { how: "kept" } } });
  const missed = after("ann", [converged, file]);
  await assert.rejects(missed.step(edited), { ...refusal, message: /ann has changed.*work_mem/s });
  assert.deepEqual([missed.applied, hasFileChanged(missed.old)], [[], false]);
  for (const host of [
    after("ann", [file, converged]),
    after("ann", [converged]),
    after("install on east", [converged, file]),
  ]) {
    await host.step(edited);
    assert.equal(host.applied.length, 1);
  }
});
