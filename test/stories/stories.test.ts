/** Simulated outages against their transcripts. `npm run test:update` regenerates them: review the diff like prose. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { run } from "../../src/sim/run.ts";
import { storyText } from "../../src/sim/story-text.ts";
import { assertTranscript } from "../transcript.ts";
import { stories } from "./stories.ts";

for (const { name, summary, plan, says, never, gapMaxMs } of stories) {
  test(`story ${name}`, () => {
    const { violation, story, longestGap } = run(plan);
    const text = `${wrapped(summary)}\n\n${storyText(story)}\n`;
    assert.equal(violation, null, text);
    assertTranscript(new URL(`${name}.txt`, import.meta.url), text);
    assert.ok(longestGap <= gapMaxMs * 1000, `no write for ${longestGap / 1000} ms`);
    const reported = story.map((line) => line.text).join("\n");
    for (const pattern of says) assert.match(reported, pattern);
    for (const pattern of never) assert.doesNotMatch(reported, pattern);
  });
}

function wrapped(text: string): string {
  const lines: string[] = [""];
  for (const word of text.split(" ")) {
    const last = lines.at(-1) as string;
    if (last.length + word.length > 110) lines.push(word);
    else lines[lines.length - 1] = last === "" ? word : `${last} ${word}`;
  }
  return lines.join("\n");
}
