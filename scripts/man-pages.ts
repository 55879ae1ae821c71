/** One man page a command, and one for all of them, made from the commands. */
import type { EventEmitter } from "node:events";
import { type Command, Help } from "commander";
import { exitHelp } from "../src/cli/exit.ts";
import { spellingOf } from "../src/cli/help/nouns.ts";

const help = new Help();

/** `holdfast-init` -> its text, in the language of man(7). */
export function manPages(program: Command): Readonly<Record<string, string>> {
  const overview = [
    ...head("holdfast", program.description()),
    ".SH SYNOPSIS",
    ".B holdfast",
    "\\fICOMMAND\\fR [\\fIARGUMENT\\fR ...]",
    ".SH COMMANDS",
    ...program.commands.flatMap((one) => [
      ".TP",
      `.BR holdfast\\-${plain(one.name())} (1)`,
      line(one.description()),
    ]),
    ".SH EXIT STATUS",
    ...asIs(exitHelp.split("\n").slice(1).join("\n")),
    ".SH FILES",
    ".TP\n.I /etc/holdfast/holdfast.yaml\nThe topology: regions, data and services.",
    ".TP\n.I /usr/share/doc/holdfast/docs\nThe manual. Its index is README.md.",
  ];
  return {
    holdfast: `${overview.join("\n")}\n`,
    ...Object.fromEntries(program.commands.map((one) => [`holdfast-${one.name()}`, pageOf(one)])),
  };
}

function pageOf(command: Command): string {
  const lines = [
    ...head(`holdfast-${command.name()}`, command.description()),
    ".SH SYNOPSIS",
    ...leavesOf(command, [command.name()]).map(
      ({ path, leaf }) => `.B holdfast ${plain(spellingOf(path.join(" ")))}\n${line(leaf.usage())}\n.br`,
    ),
    ...leavesOf(command, [command.name()]).flatMap(({ path, leaf }) => [
      ...(leaf === command
        ? [".SH OPTIONS"]
        : [`.SH ${plain(path.join(" ")).toUpperCase()}`, line(leaf.description())]),
      ...leaf.registeredArguments.flatMap((one) => term(`<${one.name()}>`, one.description)),
      ...leaf.options
        .filter(({ hidden }) => !hidden)
        .flatMap((one) => term(one.flags, help.optionDescription(one))),
      ...asIs(helpAfter(leaf)),
    ]),
    ".SH SEE ALSO",
    ".BR holdfast (1)",
  ];
  return `${lines.join("\n")}\n`;
}

const head = (name: string, about: string) => [
  `.TH ${name.toUpperCase()} 1`,
  ".SH NAME",
  `${plain(name)} \\- ${line(about)}`,
];

interface Leaf {
  readonly path: readonly string[];
  readonly leaf: Command;
}

/** Whether it does something: `drill` only holds others. */
export const isLeaf = ({ commands, registeredArguments }: Command) =>
  commands.length === 0 || registeredArguments.length > 0;

function leavesOf(command: Command, path: readonly string[]): readonly Leaf[] {
  return [
    ...(isLeaf(command) ? [{ path, leaf: command }] : []),
    ...command.commands.flatMap((one) => leavesOf(one, [...path, one.name()])),
  ];
}

const term = (name: string, about: string) => [".TP", `.B ${line(name)}`, line(about)];

/** Examples and notes, which commander keeps as listeners. */
export function helpAfter(command: Command): string {
  let text = "";
  const { emit } = command as unknown as EventEmitter;
  emit.call(command, "afterHelp", { error: false, command, write: (more: string) => (text += more) });
  return text.trim();
}

/** Paragraphs are filled; a line that begins with spaces stays a line of its own. */
const asIs = (text: string) => (text === "" ? [] : [".PP", ...text.split("\n").map(line)]);

const plain = (text: string) => text.replaceAll("\\", "\\e").replaceAll("-", "\\-");

/** A point or quote at its begin would be a request. */
const line = (text: string) => plain(text).replace(/^(?=[.'])/, "\\&");
