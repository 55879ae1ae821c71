/** The reasons for which a service's response head is rejected. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseResponseHead } from "../../../src/edge/clients/response-head.ts";

test("a duplicate Transfer-Encoding is rejected as a duplicate, not as an unsupported coding", () => {
  const head = ["HTTP/1.1 200 OK", "transfer-encoding: chunked", "transfer-encoding: chunked"].join("\r\n");
  assert.equal(parseResponseHead(head), "two Transfer-Encoding headers");
});
