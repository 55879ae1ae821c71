/** docs/reference/cli.md is generated from the commands, and covers all of them. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { before, test } from "node:test";
import { Command } from "commander";
import { commandReference } from "../../scripts/command-reference.ts";
import { isLeaf } from "../../scripts/man-pages.ts";
import { registerIn } from "../../src/cli/command-groups.ts";
import { exit } from "../../src/cli/exit.ts";
import { nouns, tasks, withoutNoun } from "../../src/cli/help/nouns.ts";
import { assertTranscript } from "../transcript.ts";
import { holdfast } from "./run.ts";

const file = new URL("../../docs/reference/cli.md", import.meta.url);
const program = new Command("holdfast");
await registerIn(program);
if (process.env.UPDATE === "1") writeFileSync(file, commandReference(program));
const page = readFileSync(file, "utf8");

/** `drill run` -> the command. */
const commands = new Map<string, Command>();
/** `drill run` -> first cell of each row -> the rest of the row. */
const documented = new Map<string, Map<string, string>>();

before(() => {
  const walk = (command: Command, path: readonly string[]) => {
    commands.set(path.join(" "), command);
    for (const child of command.commands) walk(child, [...path, child.name()]);
  };
  for (const child of program.commands) walk(child, [child.name()]);
  const rowsOf = (section: string) => [...section.matchAll(/^\| `([^`]+)` \| (.*) \|$/gm)];
  const sections = page.split(/^## /m);
  const connecting = rowsOf(sections.find((one) => one.startsWith("Which agent")) ?? "");
  const common = rowsOf(sections.find((one) => one.startsWith("Common options")) ?? "");
  for (const section of sections) {
    const name = /^`holdfast ([^`]+)`$/m.exec(section.split("\n")[0] ?? "")?.[1];
    if (name === undefined) continue;
    const rows = [
      ...rowsOf(section),
      ...common.filter(([, cell = ""]) => section.includes(`[\`${cell.split(" ")[0]}\`](#common-options)`)),
      ...(section.includes("(#which-agent-a-command-asks)") ? connecting : []),
    ];
    documented.set(
      withoutNoun(name.split(" ")).join(" "),
      new Map(rows.map(([, cell = "", rest = ""]) => [cell, rest])),
    );
  }
});

test("the reference page matches the commands (UPDATE=1 regenerates it)", () => {
  assert.equal(page, commandReference(program));
});

test("every section of the manual belongs to a command", () => {
  const manual = readFileSync(new URL("../../src/cli/manual.txt", import.meta.url), "utf8");
  const unknown = [...manual.matchAll(/^## (.*)$/gm)].filter(([, name = ""]) => !commands.has(name));
  assert.deepEqual(unknown.map(String), []);
});

test("every command has a section, and every section a command", () => {
  const leaves = [...commands].filter(([, command]) => isLeaf(command)).map(([name]) => name);
  assert.deepEqual(
    leaves.filter((name) => !documented.has(name)),
    [],
  );
  assert.deepEqual(
    [...documented.keys()].filter((name) => !commands.has(name)),
    [],
  );
});

test("the reference has exactly one row for each argument and option", () => {
  for (const [name, command] of commands) {
    if (!documented.has(name)) continue;
    const terms = [
      ...command.registeredArguments.map((one) => (one.required ? `<${one.name()}>` : `[${one.name()}]`)),
      ...command.options.map((option) => option.flags),
    ];
    assert.deepEqual([...(documented.get(name)?.keys() ?? [])].sort(), terms.sort(), `holdfast ${name}`);
  }
});

test("an option's row gives its choices, default and environment variable, and whether it is required", () => {
  for (const [name, command] of commands)
    for (const option of command.options) {
      const row = documented.get(name)?.get(option.flags) ?? "";
      const where = `holdfast ${name} ${option.flags}: "${row}"`;
      for (const choice of option.argChoices ?? []) assert.ok(row.includes(`\`${choice}\``), where);
      if (option.envVar !== undefined) assert.ok(row.includes(option.envVar), where);
      if (option.mandatory) assert.ok(row.startsWith("Required"), where);
      if (typeof option.defaultValue === "string" || typeof option.defaultValue === "number")
        assert.ok(row.includes(option.defaultValueDescription ?? String(option.defaultValue)), where);
    }
});

test("every exit code has a row, and every row a code", () => {
  const section = /^## Exit codes$(.*?)^## /ms.exec(page)?.[1] ?? "";
  const codes = [...section.matchAll(/^\| (\d+) \|/gm)].map(([, code]) => Number(code));
  assert.deepEqual(codes, Object.values(exit));
});

test("the help has every command once, and fits a terminal of 80 by 24", async () => {
  const listed = [...Object.values(tasks), ...Object.values(nouns)].flat();
  assert.deepEqual(listed.sort(), program.commands.map((one) => one.name()).sort());
  assert.deepEqual(
    Object.keys(nouns).filter((noun) => commands.has(noun)),
    [],
  );
  const { code, stdout } = await holdfast(["--help"]);
  assert.equal(code, 0);
  const lines = stdout.trimEnd().split("\n");
  assert.ok(lines.length <= 24 && lines.every(({ length }) => length <= 80), stdout);
  assertTranscript(new URL("transcripts/help.txt", import.meta.url), stdout);
});

test("a grouped command such as `config schema` runs like its ungrouped spelling, and a group name alone lists its commands", async () => {
  assert.deepEqual(withoutNoun(["auth", "users", "add", "ana"]), ["users", "add", "ana"]);
  assert.deepEqual(withoutNoun(["help", "security", "tls"]), ["help", "tls"]);
  assert.match((await holdfast(["people", "list"])).stderr, /Did you mean auth users\?/);
  assert.match((await holdfast(["users", "add", "--help"])).stdout, /^Usage: holdfast auth users add /);
  assert.deepEqual(await holdfast(["config", "schema"]), await holdfast(["schema"]));
  const { code, stderr } = await holdfast(["traffic"]);
  assert.equal(code, exit.usage);
  assertTranscript(new URL("transcripts/help-of-a-noun.txt", import.meta.url), stderr);
});
