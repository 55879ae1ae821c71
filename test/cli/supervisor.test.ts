/** A restarted process gets the current settings from its file. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { supervise } from "../../src/cli/setup/supervisor.ts";

test("settings are read at each start, and a failed read is retried", async () => {
  const output: string[] = [];
  const stopping = new AbortController();
  let starts = 0;
  const env = () => {
    starts++;
    if (starts === 2) throw new Error("no such file");
    return { CODE: String(starts) };
  };
  const say = (text: string) => {
    output.push(text);
    if (output.length === 3) stopping.abort();
  };
  const processes = [{ name: "etcd", command: "sh", args: ["-c", "exit $CODE"], env }] as const;
  await supervise({ processes, dataDirs: [], runner: null, report: say }, stopping.signal);
  assert.deepEqual(
    output.map((text) => /\((.*)\)/.exec(text)?.[1]),
    ["exit code 1", "no such file", "exit code 3"],
  );
});
