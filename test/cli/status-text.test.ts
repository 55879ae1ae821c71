/** The text of `holdfast status` in the situations that operators meet most. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { plain } from "../../src/cli/output/paint.ts";
import { statusText } from "../../src/cli/status/status.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { about, led, lost, shop, store, whole } from "../core/review/worlds.ts";
import { assertTranscript } from "../transcript.ts";

const { takeover: _none, ...unled } = led;
const leaderless = { ...unled, primary: null, holding: "1 of 3 regions voted, 2 are needed" };
const situations: readonly (readonly [title: string, level: string, view: StatusView])[] = [
  ["healthy", "OK", whole],
  ["a standby does not stream", "WARNING", { ...whole, dataStores: [store] }],
  ["a region is lost", "WARNING", { ...lost, services: [shop] }],
  [
    "no primary",
    "CRITICAL",
    {
      ...lost,
      dataStores: [
        {
          ...leaderless,
          unledMs: 90_000,
          members: led.members.map((one) => ({
            ...one,
            role: "standby",
            state: "standby",
            streaming: false,
            sealed: true,
          })),
        },
      ],
    },
  ],
  [
    "the agent has lost the control store",
    "UNKNOWN",
    { ...whole, isStoreLost: true, storeSeenMsAgo: 20_000, dataStores: [leaderless] },
  ],
];

const textOf = (view: StatusView) => statusText({ ...view, servedBy: "" }, plain);

test("the status begins with its severity, even without a summary", () => {
  for (const [title, level, view] of situations) {
    const { account: _, ...older } = view;
    for (const sent of [older, { ...view, account: about(view) }])
      assert.equal(textOf(sent).split(":")[0], level, title);
  }
});

test("the status text matches the stored transcript", () => {
  const texts = situations.map(
    ([title, , view]) => `# ${title}\n${textOf({ ...view, account: about(view) })}\n`,
  );
  assertTranscript(new URL("status-text.txt", import.meta.url), texts.join("\n"));
});
