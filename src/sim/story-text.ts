/** Formats a run's trace, with the time, a symbol, the component and the event on each line. */
import type { TraceLine } from "./kernel.ts";

export function storyText(story: readonly TraceLine[]): string {
  return story.map(lineOf).join("\n");
}

function lineOf({ at, who, text, voice }: TraceLine): string {
  const mark = voice === "fault" ? "!" : voice === "oracle" ? "X" : symbolOf(who);
  return `${(at / 1_000_000).toFixed(4).padStart(10)}  ${mark} ${who.padEnd(14)} ${text}`;
}

function symbolOf(who: string): string {
  if (who.startsWith("agent")) return "o";
  if (who.startsWith("fencer")) return "#";
  if (who === "lease" || who === "store") return "=";
  return ".";
}
