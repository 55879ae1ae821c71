/** Wording is checked against stored transcripts, which `npm run test:update` regenerates. Other tests assert codes and values. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";

export function assertTranscript(file: URL, text: string): void {
  if (process.env.UPDATE === "1") writeFileSync(file, text);
  const stored = existsSync(file) ? readFileSync(file, "utf8") : "";
  assert.deepEqual(text.split("\n"), stored.split("\n"));
}
