/** No command silently drops a value of a repeated option. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Command } from "commander";
import { registerIn } from "../../src/cli/command-groups.ts";
import { exit } from "../../src/cli/exit.ts";
import { guardRepeatedOptions } from "../../src/cli/input/repeated-options.ts";
import { holdfast } from "./run.ts";

function recording() {
  const said: string[] = [];
  return {
    said,
    program: new Command().exitOverride().configureOutput({ writeErr: (text) => said.push(text) }),
  };
}

function parse(...args: string[]) {
  const { said, program } = recording();
  program
    .option("--region <name>")
    .option("--within <span>")
    .option("--flag")
    .option("--service <name>", "", (text, before?: string[]) => [...(before ?? []), text])
    .option("--list <values>", "", (text) => text.split(","))
    .option("--set <pair>", "", (text, before) => ({ ...before, [text[0] ?? ""]: text[2] }), {});
  guardRepeatedOptions(program);
  return [program.parse(args, { from: "user" }).opts(), said.length];
}

test("collected values, repeated flags and the same value twice are accepted without a warning", () => {
  assert.deepEqual(
    parse(
      "--region=a",
      "--region=a",
      "--flag",
      "--flag",
      "--service=a",
      "--service=b",
      "--set=a=1",
      "--set=b=2",
    ),
    [{ region: "a", flag: true, service: ["a", "b"], set: { a: "1", b: "2" } }, 0],
  );
});

test("a second target of a command that takes one is a usage error", () => {
  assert.throws(() => parse("--region", "a", "--region=b"), { exitCode: exit.usage });
});

test("a setting that is overridden keeps its last value, with a warning", () => {
  assert.deepEqual(parse("--within=1s", "--within=2s"), [{ within: "2s", set: {} }, 1]);
  assert.deepEqual(parse("--list=a,b", "--list=c,d"), [{ list: ["c", "d"], set: {} }, 1]);
  assert.deepEqual(parse("--set=a=1", "--set=b=1", "--set=a=2"), [{ set: { a: "2", b: "1" } }, 1]);
});

test("every option of every command that takes free text keeps both values or reports the second", async () => {
  const { said, program } = recording();
  await registerIn(program);
  guardRepeatedOptions(program);
  const below = (command: Command): Command[] => [command, ...command.commands.flatMap(below)];
  let checked = 0;
  for (const command of below(program))
    for (const option of command.options.filter(({ required }) => required)) {
      const isSilent = (text: string) => {
        said.length = 0;
        try {
          command.parseOptions([`${option.long}=${text}`]);
          return said.length === 0;
        } catch {
          return false;
        }
      };
      if (!isSilent("first")) continue;
      checked += 1;
      if (isSilent("second"))
        assert.match(
          JSON.stringify(command.getOptionValue(option.attributeName())),
          /first.*second/,
          `${command.name()} ${option.long}`,
        );
    }
  assert.ok(checked > 100);
});

test("the CLI process exits with a usage error when `restore` gets --schema twice", async () => {
  const { code, stderr } = await holdfast(["restore", "--schema=a", "--schema=b"], { timeoutMs: 60_000 });
  assert.equal(code, exit.usage);
  assert.match(stderr, /--schema/);
});
