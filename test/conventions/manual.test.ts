/** The manual's index, its references from other files, and the commands that it shows all match what exists. */
import assert from "node:assert/strict";
import { existsSync, globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Command } from "commander";
import { registerIn } from "../../src/cli/command-groups.ts";
import { spellingOf, withoutNoun } from "../../src/cli/help/nouns.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const read = (file: string) => readFileSync(`${root}${file}`, "utf8");
const files = (pattern: string) => globSync(pattern, { cwd: root }).sort();

const program = new Command("holdfast");
await registerIn(program);

function parse(line: string) {
  const [own = ""] = line.replace(/"[^"]*"|'[^']*'/g, "TEXT").split(/ (?:--|#|\||>|<|&&|\|\|)(?: |$)|[;)]/);
  const words = withoutNoun(own.split(/ +/).slice(1));
  const child = (parent: Command, word = "") =>
    parent.commands.find((each) => [each.name(), ...each.aliases()].includes(word));
  const path = [program];
  for (let next = child(program, words[0]); next; next = child(next, words[path.length - 1])) path.push(next);
  const command = path.at(-1) ?? program;
  return { words, path, command };
}

/** The required options that a line lacks. A line that only names a command needs none. */
function missingWords(line: string): string[] {
  const { words, path, command } = parse(line);
  if (words.length < path.length || words.includes("--help")) return [];
  return command.options
    .filter(
      ({ mandatory, defaultValue, long = "" }) =>
        mandatory && defaultValue === undefined && !words.includes(long),
    )
    .map(({ long }) => `no ${long}`);
}

/** The commands in the string literals of a source file, with `VALUE` for each interpolation. */
function suggestedLines(source: string): string[] {
  const withValues = (text: string) =>
    text.replace(/\$\{[^{}]*\}/g, (part) => (part.includes("holdfast ") ? part : "VALUE"));
  const code = withValues(withValues(source.replace(/^\s*(\/\/|\/?\*).*$/gm, "")));
  return [...code.matchAll(/(?<=["'`(]|: |run |sudo | {2})holdfast [a-z][^"'`\n\\,;:)$]*/g)]
    .map(([line]) => line.trim().replace(/\.$|(?<=[a-z])VALUE/g, ""))
    .filter((line) => !internalPrefixes.test(line));
}

/** Texts that are signed, or mark a SQL notice. They are not messages. */
const internalPrefixes = /^holdfast (sequence %|(session|users|topology) VALUE)/;

/** Subcommands and options in a command line that the CLI does not have. */
function unknownWords(line: string): string[] {
  const { words, path, command } = parse(line);
  const argument = words[path.length - 1] ?? "";
  const takesArguments = path.length > 1 && command.registeredArguments.length > 0;
  // Without a subcommand, a group runs its default one.
  const options = [...path, ...command.commands].flatMap((each) => each.options.map(({ long }) => long));
  const flags = words.flatMap((word) => /^--[a-z-]+/.exec(word) ?? []);
  return [
    ...(/^[a-z]/.test(argument) && !takesArguments ? [argument] : []),
    ...flags.filter((flag) => !["--help", "--version", ...options].includes(flag)),
  ];
}

function commandLines(page: string): string[] {
  const blocks = [...page.matchAll(/^ *```sh\n([\s\S]*?)^ *```/gm)].map(([, block = ""]) => block);
  const typed = blocks
    .join("")
    .replaceAll("\\\n", " ")
    .matchAll(/(?<=^ *|sudo |&& |\| )holdfast [^\n]*?(?= +(?:&&|\|\|?) |$)/gm);
  const inline = page.matchAll(/(?<=`(?:sudo )?)holdfast [^`\n]*(?=`)/g);
  return [...typed, ...inline].map(([line]) => line);
}

test("every command and option that the manual shows exists", () => {
  const shown = files("{README.md,{contributing,docs/{guide,reference,concepts,benchmarks}}/*.md}").flatMap(
    (file) => commandLines(read(file)).map((line) => ({ file, line })),
  );
  assert.ok(300 < shown.length);
  assert.deepEqual(
    shown.flatMap(({ file, line }) => unknownWords(line).map((word) => `${file}: ${word} in "${line}"`)),
    [],
  );
});

test("every command that a message suggests exists, and has its required options", () => {
  const suggested = files("src/**/*.ts").flatMap((file) =>
    suggestedLines(read(file)).map((line) => ({ file, line })),
  );
  assert.ok(300 < suggested.length);
  assert.deepEqual(
    suggested.flatMap(({ file, line }) =>
      [...unknownWords(line), ...missingWords(line)].map((word) => `${file}: ${word} in "${line}"`),
    ),
    [],
  );
  assert.deepEqual(missingWords("holdfast failover orders --allow-data-loss"), [
    "no --if-epoch",
    "no --reason",
  ]);
});

test("the manual spells each command as --help does", () => {
  const shown = files("{README.md,{contributing,docs}/**/*.md}").flatMap((file) => commandLines(read(file)));
  const paths = shown.map((line) => line.slice("holdfast ".length));
  assert.deepEqual(
    paths.filter((path) => spellingOf(path) !== path),
    [],
  );
});

test("a misspelt command, subcommand or option is found", () => {
  const page = "`holdfast statsu`\n```sh\nsudo holdfast plan rum\nholdfast drain eu-west \\\n --fro 2h\n```";
  assert.deepEqual(commandLines(page).flatMap(unknownWords), ["rum", "--fro", "statsu"]);
});

test("every page and entry that source code, units, examples or alert rules name exists", () => {
  const hasEntry = (page: string, anchor: string) =>
    [...read(page).matchAll(/^#+ (.+)$/gm)].some(
      ([, heading = ""]) =>
        heading
          .toLowerCase()
          .replace(/[^\w -]/g, "")
          .replaceAll(" ", "-") === anchor,
    );
  const missing = files(
    "{src/**/*.{ts,txt},{systemd,monitoring,scenarios,examples,charts}/**/*.{service,timer,conf,yml,yaml,sh}}",
  ).flatMap((file) =>
    [...read(file).matchAll(/(?<![\w.]\/)(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g)]
      .filter(([, page = "", anchor]) => !existsSync(`${root}${page}`) || (anchor && !hasEntry(page, anchor)))
      .map(([link]) => `${file}: ${link}`),
  );
  assert.deepEqual(missing, []);
});

test("no page links to the contributors' documents, which are neither packaged nor served", () => {
  assert.deepEqual(
    files("docs/**/*.md").filter((page) => /\]\([./]*contributing\//.test(read(page))),
    [],
  );
});

test("the index links every page of the manual", () => {
  const index = read("docs/README.md");
  const pages = files("docs/{guide,reference,concepts,benchmarks}/*.md");
  assert.deepEqual(
    pages.filter((page) => !index.includes(`](${page.slice("docs/".length)})`)),
    [],
  );
});

test("each term that an operator would search for is in the title of a page", () => {
  const terms = [
    ...["backup", "upgrade", "TLS", "split-brain", "install", "replication", "monitoring", "authentication"],
    ...["canary", "runbook", "high availability", "disaster recovery", "point-in-time", "PITR"],
    ...["multi-master", "active-active", "RBAC", "SSO", "troubleshooting", "quick start"],
  ];
  const titles = files("docs/{guide,concepts}/*.md").map((page) => read(page).split("\n")[0] ?? "");
  assert.deepEqual(
    terms.filter((term) => !titles.some((title) => new RegExp(`\\b${term}`, "i").test(title))),
    [],
  );
});
