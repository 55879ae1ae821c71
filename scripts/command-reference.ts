/** docs/reference/cli.md, made from the commands, as the man pages are. */
import { readFileSync } from "node:fs";
import { type Command, Command as EmptyCommand, Help, type Option } from "commander";
import { agentCommand } from "../src/cli/connect.ts";
import { exit } from "../src/cli/exit.ts";
import { nouns, spellingOf, tasks } from "../src/cli/help/nouns.ts";
import { helpAfter, isLeaf } from "./man-pages.ts";

/** The meaning of each exit code, and what a script should do. */
const exitCodes: Readonly<Record<keyof typeof exit, readonly [means: string, then: string]>> = {
  ok: ["success", "continue"],
  failed: [
    "failure; `status`: a data store has no primary, or its primary is unknown; `routers`: a data plane does not use the newest table",
    "read the message",
  ],
  usage: ["wrong usage", "correct the command line"],
  invalid: [
    "invalid input: a file cannot be read or is not valid, a name is not in the topology",
    "correct the file",
  ],
  unreachable: ["unreachable: no agent, store or edge responded", "try another agent"],
  refused: [
    "refused by a rule, a changed epoch or a missing permission; **nothing was changed**",
    "check `holdfast status`",
  ],
  unknown: ["outcome unknown: it may have happened", "**check the state before you repeat it**"],
  objectivesNotMet: ["an objective (RTO, RPO, capacity, ...) is missed", "read the report"],
  damaged: [
    "a backup is damaged, or the audit log was modified",
    "take and test another backup; find out who could write that file",
  ],
  waiting: ["`holdfast install` is still waiting", "run it again"],
  changed: ["`holdfast install --detailed-exit-code` has changed the host", "continue"],
  interrupted: ["interrupted by Ctrl-C", ""],
};

const help = new Help();
/** The options of every command that asks an agent. The page describes them once. */
const connecting = agentCommand(new EmptyCommand(), "any").options;

export function commandReference(program: Command): string {
  const common = commonOptions(program);
  const commands = program.commands.flatMap((one) => sectionsOf(one, one.name(), common));
  return `# The command line

<!-- Made from the commands: UPDATE=1 node --test test/cli/reference.test.ts -->

In a clone that is not installed, \`alias holdfast="node $PWD/bin/holdfast.mjs"\`; in scripts \`npm run -s holdfast -- COMMAND\`. Every command has \`--help\`, which says the same as this page. Results go to standard output, everything else to standard error; colour only on a terminal or with \`FORCE_COLOR\`, and not with \`NO_COLOR\`. A clone caches compiled code in \`~/.cache/holdfast\` (6 MB), so commands start faster from the second run on. \`NODE_DISABLE_COMPILE_CACHE=1\` turns it off.

| task | commands |
|---|---|
${Object.entries(tasks)
  .map(([task, names]) => `| ${task} | ${linksTo(names, commands)} |`)
  .join("\n")}

The other commands are grouped under nouns, as in \`holdfast traffic drain\`. The noun may be left out, except in \`incident list\`.

| noun | commands |
|---|---|
${Object.entries(nouns)
  .map(([noun, names]) => `| \`${noun}\` | ${linksTo(names, commands)} |`)
  .join("\n")}

## Exit codes

| code | means | what a script does |
|---|---|---|
${Object.entries(exitCodes)
  .map(([name, [means, then]]) => `| ${exit[name as keyof typeof exit]} | ${means} | ${then} |`)
  .join("\n")}

After a command that changes something, 1, 4 and 6 do not mean that nothing was changed. Check \`holdfast status\` before you run it again: a second run is a second request.

## Common options

Each command lists those that it takes.

${tableOf(common)}

## Which agent a command asks

Commands that need an agent ask one after the other until one responds, 3 s each. They find the agents in this order:

1. \`--state FILE\`: the state file of a running \`holdfast demo\`, which also names the token;
2. without \`--state\` and \`--topology\`: \`.holdfast/demo.json\` in the current directory, if a demo runs here;
3. \`--topology FILE\`, with the token from \`--token-file\`, else that of [\`holdfast auth login\`](#holdfast-auth-login), else the host's own.

${tableOf(connecting.map(rowOf))}

Where a command reads \`holdfast.yaml\` by default and the current directory has none, it reads the file that \`HOLDFAST_TOPOLOGY\` names, or else \`/etc/holdfast/holdfast.yaml\`.

Each run of a command that changes something is one request, executed once, however many agents are asked. \`--if-epoch\` refuses it when another change came first: always give it. The command follows the request for 60 s at most; then it exits with 6 and the request continues.

${commands.map(({ text }) => text).join("\n\n")}
`;
}

interface Section {
  readonly path: string;
  readonly text: string;
}

interface Row {
  readonly name: string;
  readonly text: string;
}

/** The page describes an option once if this many commands have it with the same description. */
const commonFrom = 4;

function commonOptions(program: Command): readonly Row[] {
  const rowsBelow = (command: Command): readonly Row[] =>
    command.commands.flatMap((one) => [...optionRows(one), ...rowsBelow(one)]);
  const rows = rowsBelow(program);
  const count = (row: Row) => rows.filter((other) => isSame(row, other)).length;
  const frequent = rows.filter((row) => commonFrom <= count(row)).sort((a, b) => count(b) - count(a));
  // Of several descriptions of one flag, only the most frequent is common.
  return frequent.filter((row, index) => frequent.findIndex(({ name }) => name === row.name) === index);
}

function isSame(a: Row, b: Row): boolean {
  return a.name === b.name && a.text === b.text;
}

function asksAgent(command: Command): boolean {
  return connecting.every(({ flags, description }) =>
    command.options.some((option) => option.flags === flags && option.description === description),
  );
}

function optionRows(command: Command): readonly Row[] {
  const described = asksAgent(command) ? connecting.map(({ flags }) => flags) : [];
  return command.options.filter(({ flags, hidden }) => !hidden && !described.includes(flags)).map(rowOf);
}

function rowOf(option: Option): Row {
  return {
    name: option.flags,
    text: `${option.mandatory ? "Required: " : ""}${help.optionDescription(option)}`,
  };
}

function sectionsOf(command: Command, path: string, common: readonly Row[]): readonly Section[] {
  const more = helpAfter(command);
  const below = command.commands.flatMap((one) => sectionsOf(one, `${path} ${one.name()}`, common));
  if (!isLeaf(command) && more === "") return below;
  const options = optionRows(command);
  const isCommon = (row: Row) => common.some((other) => isSame(row, other));
  const rows = [
    ...command.registeredArguments.map((one) => ({
      name: one.required ? `<${one.name()}>` : `[${one.name()}]`,
      text: help.argumentDescription(one),
    })),
    ...options.filter((row) => !isCommon(row)),
  ];
  const links = [
    ...options.filter(isCommon).map(({ name }) => `[\`${name.split(" ")[0]}\`](#common-options)`),
    ...(asksAgent(command) ? ["[agent options](#which-agent-a-command-asks)"] : []),
  ];
  const parts = [
    `## \`holdfast ${spellingOf(path)}\``,
    sentence(command.description()),
    ...(more === "" ? [] : more.split("\n\n").reduce(joinBlocks, []).map(paragraph)),
    ...(rows.length === 0 ? [] : [tableOf(rows)]),
    ...(links.length === 0 ? [] : [`${rows.length === 0 ? "Options" : "Also"}: ${links.join(", ")}.`]),
  ];
  return [{ path, text: parts.join("\n\n") }, ...below];
}

function linksTo(names: readonly string[], sections: readonly Section[]): string {
  return names
    .flatMap((name) =>
      sections
        .filter(({ path }) => path.split(" ")[0] === name)
        .map(({ path }) => `[${path}](#holdfast-${spellingOf(path).replaceAll(" ", "-")})`),
    )
    .join(", ");
}

function tableOf(rows: readonly Row[]): string {
  const cells = rows.map(({ name, text }) => `| \`${name}\` | ${sentence(text).replaceAll("|", "\\|")} |`);
  return ["| parameter | meaning |", "|---|---|", ...cells].join("\n");
}

/** An indented block may have empty lines in it. */
function joinBlocks(parts: readonly string[], part: string): readonly string[] {
  return part.startsWith("  ") ? [...parts.slice(0, -1), `${parts.at(-1)}\n\n${part}`] : [...parts, part];
}

/** Lines of text, and below them what is indented: something to type, or a list. */
function paragraph(text: string): string {
  const lines = text.split("\n");
  const from = lines.findIndex((line) => line.startsWith("  "));
  if (from < 0) return marked(text);
  const title = lines.slice(0, from).join(" ");
  const block = lines.slice(from).map((line) => line.slice(2));
  const isTyped = /example/i.test(title) || /^(sudo )?holdfast |^#/.test(block[0] ?? "");
  const below = isTyped ? ["```", ...block, "```"] : block.map(item);
  return [...(/^Examples?:$/.test(title) ? [] : [marked(title), ""]), ...below].join("\n");
}

function item(line: string): string {
  const [, term, text] = /^(\S+) {2,}(.*)$/.exec(line) ?? [];
  return term === undefined ? `- ${marked(line)}` : `- \`${term}\`: ${marked(text ?? "")}`;
}

const sentence = (text: string) =>
  marked(text.replace(/^[a-z]/, (first) => first.toUpperCase()).replace(/(?<![.!?])$/, "."));

/** What one types or finds in a file; `docs/...` becomes a link. */
const words = new RegExp(
  [
    /"([^"\n]+)"/,
    /\bdocs\/([\w/-]+\.md)(#[\w-]+)?/,
    /((?<![\w`-])--[a-z][\w-]*|\w+:\/\/[^\s)]*[\w/]|(?<![\w.])~?\/[\w.*-]+(?:\/[\w.*-]*\w)*|[\w*-]*\.(?:ya?ml|jsonl?|pem|key|gz)(?:\.[\w.]*\w)?\b|\b[A-Za-z]{2,}\w*(?:\.[a-z]\w+)+|\b[a-zA-Z]+(?:_[a-zA-Z]+)+(?:\(\w+\)|=\w+)?|\b[a-z]+[A-Z]\w*)/,
  ]
    .map(({ source }) => source)
    .join("|"),
  "g",
);

function marked(text: string): string {
  return text
    .replaceAll("<", "\\<")
    .replace(words, (_, quoted?: string, page?: string, anchor = "", word?: string) =>
      page === undefined ? `\`${quoted ?? word}\`` : `[${titleOf(page, anchor)}](../${page}${anchor})`,
    );
}

/** Of the page, or of the heading that the anchor leads to. */
function titleOf(page: string, anchor: string): string {
  const text = readFileSync(new URL(`../docs/${page}`, import.meta.url), "utf8");
  const titles = [...text.matchAll(/^#+ (.*)$/gm)].map(([, title = ""]) => title);
  const anchorOf = (title: string) =>
    `#${title
      .toLowerCase()
      .replace(/[^\w\- ]/g, "")
      .replaceAll(" ", "-")}`;
  const title = anchor === "" ? titles[0] : titles.find((each) => anchorOf(each) === anchor);
  if (title === undefined) throw new Error(`no heading in docs/${page} has the anchor ${anchor}`);
  return title.replaceAll("`", "");
}
