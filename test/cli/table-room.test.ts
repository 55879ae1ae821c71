/** How much of the control store's size limit a topology's routing table uses. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { tableSizeWarnings } from "../../src/cli/topology/table-size.ts";
import { compile, edit, exampleText, sha256 } from "../core/config/text.ts";

/** Incompressible text. */
function noise(length: number): string {
  let text = "";
  for (let at = 0; text.length < length; at++) text += createHash("sha512").update(`${at}`).digest("base64");
  return text.slice(0, length);
}

test("a static page near the table size limit raises a warning, and one beyond it an error", () => {
  const three = exampleText("three-regions.yaml");
  const doubtsWith = (bytes: number) => {
    const levels = `  levels: { steps: [{ name: closed, mode: static }], page: { body: "${noise(bytes)}" } }\n`;
    const read = compile(edit(three, "  rules:\n", `${levels}  rules:\n`));
    assert.ok(read.kind === "valid");
    const { room, warnings } = tableSizeWarnings({ ...read, file: "holdfast.yaml" }, sha256);
    return [
      Math.round(room.bytes / room.bytesMax / 0.1),
      ...warnings.map(({ severity, line }) => `${severity} ${line}`),
    ];
  };
  assert.deepEqual(doubtsWith(100), [0]);
  assert.deepEqual(doubtsWith(900_000), [9, "warning 6"]);
  assert.deepEqual(doubtsWith(1_200_000), [11, "error 6"]);
});
