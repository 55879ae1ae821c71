/** How the CLI prints errors. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { describeFailure } from "../../src/cli/failure.ts";
import { type ErrorCode, errorCodes, HoldfastError } from "../../src/core/model/error-code.ts";

test("a rejection starts with its reason, and a connection failure with the address", () => {
  const tried = "PUT https://10.1.0.5:7400/v1/drains/wst: ";
  const reportOf = (code: ErrorCode, detail: string) =>
    describeFailure(new HoldfastError(code, `${tried}${detail}. ${errorCodes[code].advice}`));
  const refused = reportOf("HOLDFAST_REQUEST_INVALID", "no region wst in topology shop");
  assert.match(
    refused?.text ?? "",
    /^HOLDFAST_REQUEST_INVALID: no region wst in topology shop\n {2}= help: /,
  );
  assert.equal(refused?.code, exit.invalid);
  assert.match(reportOf("HOLDFAST_AGENT_UNREACHABLE", "connect ECONNREFUSED")?.text ?? "", /: PUT https:/);
});

test("identical advice from several agents is printed once", () => {
  const { advice } = errorCodes.HOLDFAST_REQUEST_OUTCOME_UNKNOWN;
  const each = ["west", "east"].map((region) => `${region}: no answer. ${advice}`).join("\n  ");
  const { text } = describeFailure(new HoldfastError("HOLDFAST_REQUEST_OUTCOME_UNKNOWN", each)) ?? {
    text: "",
  };
  assert.equal(text.split(advice).length - 1, 1, text);
});
