/** Makes users' text safe for Markdown. Such a page is also printed to terminals. */
import { terminalText } from "./terminal-text.ts";

/** Escapes a text, so that it stays in its line and cannot form markup, links or table cells. */
export function markdownText(text: string): string {
  return terminalText(text.replace(/\s+/g, " ").trim()).replace(/[\\`*_{}[\]<>#|!&~]/g, "\\$&");
}

/** A command as a code block with this indentation. Its fence is longer than any run of backticks in it, and its lines are kept. */
export function markdownCode(command: string, indent: string): readonly string[] {
  const longest = (command.match(/`+/g) ?? []).reduce((most, { length }) => Math.max(most, length), 2);
  const fence = "`".repeat(longest + 1);
  const lines = command.split("\n").map((line) => line.split("\t").map(terminalText).join("\t"));
  return [`${fence}sh`, ...lines, fence].map((line) => indent + line);
}
