/** Detecting errors in response bodies, without flagging pages that only mention errors. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { errorInPage } from "../../../src/lab/dev/error-page.ts";

test("errors of PHP, Rails, Express, JSON-RPC and GraphQL are found, and ordinary responses have none", () => {
  const cases: readonly (readonly [string, string, string | null])[] = [
    [
      "text/html",
      "Internal Error: SQLSTATE[08006] [7] timeout",
      "Internal Error: SQLSTATE[08006] [7] timeout",
    ],
    [
      "text/html",
      "<main><h2>An error\noccurred. Please try again later.</h2></main>",
      "An error occurred. Please try again later.",
    ],
    ["text/html", "<p>Sorry, something went wrong</p>", "Sorry, something went wrong"],
    ["text/html", "<script>alert('Something went wrong')</script><p class=error>tea</p>", null],
    ["text/html", "<h1>Errors and how to avoid them</h1>", null],
    ["application/json", '{"id":1,"error":{"code":-32603,"message":"Internal error"}}', "Internal error"],
    ["application/json", '{"data":null,"errors":[{"message":"no connection"}]}', "no connection"],
    ["application/json", '{"error":"busy"}', "busy"],
    ["application/json", '{"error":null,"errors":[],"id":7}', null],
    ["application/json", '[{"error":"of a list"}]', null],
    ["image/png", "An error occurred", null],
  ];
  for (const [type, text, reported] of cases) assert.equal(errorInPage(text, type), reported, text);
});
