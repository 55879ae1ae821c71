/** Why the head of a service's answer is not passed on. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseResponseHead } from "../../../src/edge/clients/response-head.ts";

test("an answer that says twice that it is chunked is refused for that, and not for its coding", () => {
  const head = ["HTTP/1.1 200 OK", "transfer-encoding: chunked", "transfer-encoding: chunked"].join("\r\n");
  assert.equal(parseResponseHead(head), "two fields Transfer-Encoding");
});
