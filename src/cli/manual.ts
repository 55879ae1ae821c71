/**
 * What `--help` says after a command's options: rules, exit codes, examples. The texts are in `manual.txt`, so that one can read and
 * edit them as a whole. The man pages and docs/reference/cli.md are made of them, too.
 */
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { assetFile } from "../host/program-file.ts";

export function addManual(commands: readonly Command[], prefix = ""): void {
  for (const command of commands) {
    const path = `${prefix}${command.name()}`;
    command.addHelpText("after", () => sectionOf(path));
    addManual(command.commands, `${path} `);
  }
}

/** Reads the file only when help is requested. */
function sectionOf(path: string): string {
  const sections = readFileSync(assetFile("src/cli/manual.txt"), "utf8").split(/^## /m);
  const section = sections.find((each) => each.startsWith(`${path}\n`));
  return section?.slice(path.length).trimEnd() ?? "";
}
