/**
 * Commands that a host allows by name: which file is trusted, which user runs them, and how they are killed.
 */
import assert from "node:assert/strict";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openHostCommands } from "../../../src/adapters/adapters.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();
chmodSync(folder, 0o777);

const file = join(folder, "commands.yaml");
const isRoot = process.getuid?.() === 0;
const as = isRoot ? "\n  as: nobody" : "";

function allowed(text: string, mode = 0o644) {
  writeFileSync(file, text);
  chmodSync(file, mode);
  return openHostCommands(file);
}

const soon = () => AbortSignal.timeout(20_000);

test("a command runs by name, without a shell, never as root, and receives its idempotency key", async () => {
  const out = join(folder, "out");
  const text = `note:\n  run: [/bin/sh, -c, 'echo "$HOLDFAST_KEY $(id -u) $1" > ${out}', x, "a; b $(c)"]${as}\nfail:\n  run: [/bin/sh, -c, "echo no space >&2; exit 3"]${as}\n`;
  const commands = allowed(text);
  assert.equal(commands.whyNotAllowed("note"), "");
  assert.deepEqual(await commands.run("note", { key: "k1" }, soon()), {
    kind: "done",
    because: "exit code 0",
  });
  const [key, uid, ...rest] = readFileSync(out, "utf8").trim().split(" ");
  assert.deepEqual([key, rest.join(" ")], ["k1", "a; b $(c)"]);
  assert.notEqual(uid, "0");
  assert.deepEqual(await commands.run("fail", {}, soon()), {
    kind: "failed",
    because: "exit code 3: no space",
  });
});

test("a command that times out is killed with all of its children", { timeout: 120_000 }, async () => {
  const commands = allowed(`slow:\n  run: [/bin/sh, -c, "sleep 300 & sleep 300"]${as}\n`);
  const outcome = await commands.run("slow", {}, AbortSignal.timeout(300));
  assert.deepEqual(outcome, { kind: "failed", because: "the command timed out, and was killed" });
});

test("an unknown name, a file writable by others, and the root user are rejected with the reason", () => {
  const refusals: readonly (readonly [string, RegExp, number?])[] = [
    [`other:\n  run: [/bin/true]${as}\n`, /has no command note/],
    [`note:\n  run: [/bin/true]${as}\n`, /no other user can write to it/, 0o666],
    [`note:\n  run: ["true"]${as}\n`, /true is not an absolute path/],
    [`note:\n  run: [/bin/true]\n  as: root\n`, /commands may not run as root/],
    [`note:\n  run: [/bin/true]\n  as: nobody-here\n`, /no user nobody-here/],
    [`note:\n  run: [/bin/not-there]${as}\n`, /cannot be used: ENOENT/],
    [`note:\n  run: [/bin/true, 12]\n`, /note\.run\.1: write it in quotes/],
    [`note:\n  run: "/bin/true"\n`, /note\.run: a list/],
    ["note: [", /cannot be used/],
    ...(isRoot ? [["note:\n  run: [/bin/true]\n", /name its user with as:/] as const] : []),
  ];
  for (const [text, expected, mode] of refusals)
    assert.match(allowed(text, mode).whyNotAllowed("note"), expected);
  assert.match(openHostCommands(join(folder, "none.yaml")).whyNotAllowed("note"), /allows no commands/);
});
