/** The progress and the result of a major upgrade, for a terminal. */
import { blockersOf, type UpgradeRecord } from "../../core/model/database/major-upgrade.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";

const headings: Readonly<Record<UpgradeRecord["phase"], readonly string[]>> = {
  checking: ["checking every host"],
  copying: ["copying the data, while clients are still served"],
  pausing: ["holding clients, and stopping the primary"],
  resuming: ["starting PostgreSQL"],
  finishing: ["finishing, while clients are still served"],
  done: [],
};

/** The caller prints each line once. */
export function progressLines(record: UpgradeRecord): readonly string[] {
  const steps = Object.entries(record.members).flatMap(([name, { step, status, detail }]) => {
    const isShown = status !== "succeeded" || (step !== "check" && step !== "clean");
    return isShown ? [`  ${name}: ${step} ${status}${detail && `: ${detail}`}`] : [];
  });
  return [...(record.phase === "checking" ? [] : findingLines(record)), ...steps, ...headings[record.phase]];
}

function findingLines({ members }: UpgradeRecord): readonly string[] {
  const names = new Map<string, readonly string[]>();
  for (const [name, { findings = [] }] of Object.entries(members))
    for (const { kind, code, text } of findings) {
      const line = `  ${kind} (${code}): ${text}`;
      names.set(line, [...(names.get(line) ?? []), name]);
    }
  return [...names].map(([line, on]) =>
    on.length < Object.keys(members).length ? `${line} [on ${on.join(", ")}]` : line,
  );
}

/** The accepted risks that leave query results wrong until the operator acts. */
function repairsOf({ members, primary }: UpgradeRecord): readonly string[] {
  return (members[primary]?.findings ?? [])
    .filter(({ code }) => ["text-search", "collations", "warnings"].includes(code))
    .map(({ text }) => `To do now: ${text}`);
}

export function resultText(record: UpgradeRecord): string {
  const { dataStore, action, to, failure, stopped, resumed, pauseMaxMs } = record;
  const { major, expectedPauseMs = 0 } = record.members[record.primary] ?? {};
  const command = `holdfast upgrade postgres ${dataStore}`;
  const blockers = blockersOf(record);
  if (blockers.some(({ kind }) => kind === "obstacle"))
    return "nothing was changed: remove the obstacles, and run the command again";
  if (blockers.length > 0)
    return `nothing was changed: to proceed, add --accept ${[...new Set([...record.accept, ...blockers.map(({ code }) => code)])].join(",")}`;
  if (failure !== "")
    return `${dataStore} stays on ${major ? `PostgreSQL ${major}` : "its version"}: ${failure}`;
  const runs = `${dataStore} runs PostgreSQL ${to}, after ${describeSpan((resumed?.at ?? 0) - (stopped?.at ?? 0))} without a primary.`;
  switch (action) {
    case "check":
      return [
        `${dataStore} can be upgraded from PostgreSQL ${major} to ${to}:`,
        "  1. Every member makes a local copy of its data, while clients are still served.",
        `  2. Edges hold clients while the copies are upgraded. If that takes over ${describeSpan(pauseMaxMs)}, version ${major} resumes.`,
        `  3. Writes resume ${Object.keys(record.members).length > 1 ? "when the standbys run the new version too" : "on the only member"}. The old data is kept.`,
        `To measure the pause: ${command} --to ${to} --rehearse`,
      ].join("\n");
    case "rehearse": {
      const limit =
        pauseMaxMs < 2 * expectedPauseMs ? `, and add --max-pause ${Math.ceil(expectedPauseMs / 500)}s` : "";
      return `a scratch copy of ${dataStore} was upgraded to PostgreSQL ${to} and removed: expect a pause of about ${describeSpan(expectedPauseMs)}${limit}`;
    }
    case "upgrade":
      return `${[runs, ...repairsOf(record)].join("\n")}\nEvery member keeps its data of version ${major} for --roll-back. To free that space: ${command} --drop-old`;
    case "roll-back":
      return `${runs}\nEvery member keeps its data of version ${major}, with the lost writes. To free that space: ${command} --drop-old`;
    case "drop-old":
      return `${dataStore} no longer keeps data of another PostgreSQL version`;
    default:
      return action satisfies never;
  }
}
