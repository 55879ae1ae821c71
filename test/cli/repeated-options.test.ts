/** No command silently drops a value of a repeated option. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { Command } from "commander";
import { registerIn } from "../../src/cli/command-groups.ts";
import { exit } from "../../src/cli/exit.ts";
import { refuseDroppedOptions } from "../../src/cli/repeated-options.ts";

const quiet = () => new Command().exitOverride().configureOutput({ writeErr: () => undefined });
const refused = { code: "commander.error", exitCode: exit.usage };

function parse(...args: string[]): unknown {
  const command = quiet()
    .option("--one <value>")
    .option("--flag")
    .option("--each <value>", "", (text, before: string[] = []) => [...before, text])
    .option("--list <values>", "", (text) => text.split(","))
    .option("--set <pair>", "", (text, before) => ({ ...before, [text[0] ?? ""]: text[2] }), {});
  refuseDroppedOptions(command);
  return command.parse(args, { from: "user" }).opts();
}

test("collected values, repeated flags and the same value twice are accepted", () => {
  assert.deepEqual(
    parse("--one=a", "--one=a", "--flag", "--flag", "--each=a", "--each=b", "--set=a=1", "--set=b=2"),
    { one: "a", flag: true, each: ["a", "b"], set: { a: "1", b: "2" } },
  );
});

test("a value that would replace an earlier one is a usage error", () => {
  assert.throws(() => parse("--one", "a", "--one=b"), refused);
  assert.throws(() => parse("--list=a,b", "--list=c,d"), refused);
  assert.throws(() => parse("--set=a=1", "--set=b=1", "--set=a=2"), refused);
});

test("every option of every command that takes free text keeps both values or refuses the second", async () => {
  const program = quiet();
  await registerIn(program, () => true);
  refuseDroppedOptions(program);
  const below = (command: Command): Command[] => [command, ...command.commands.flatMap(below)];
  let checked = 0;
  for (const command of below(program))
    for (const option of command.options.filter(({ required }) => required)) {
      const give = (text: string) => {
        try {
          command.parseOptions([`${option.long}=${text}`]);
          return null;
        } catch (error) {
          return error as { code: string };
        }
      };
      if (give("first") !== null) continue;
      checked += 1;
      const stored = () => JSON.stringify(command.getOptionValue(option.attributeName()));
      assert.ok(
        give("second")?.code === refused.code || /first.*second/.test(stored()),
        `${command.name()} ${option.long}`,
      );
    }
  assert.ok(checked > 100);
});

test("the real command line refuses before it reads anything", () => {
  const cli = join(import.meta.dirname, "../../src/cli/cli.ts");
  const run = spawnSync(process.execPath, [cli, "restore", "--schema=a", "--schema=b"], { encoding: "utf8" });
  assert.equal(run.status, exit.usage);
  assert.match(run.stderr, /--schema/);
});
