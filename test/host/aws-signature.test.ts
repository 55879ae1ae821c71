/** AWS request signatures for Route 53, checked against Amazon's published examples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sha256, signForAws } from "../../src/host/network/aws-signature.ts";

const request = {
  method: "GET",
  url: new URL("https://iam.amazonaws.com/?Version=2010-05-08&Action=ListUsers"),
  headers: { "content-type": "application/x-www-form-urlencoded; charset=utf-8" },
  payload: sha256(""),
  region: "us-east-1",
  service: "iam",
  at: new Date("2015-08-30T12:36:00Z"),
};
const key = { id: "AKIDEXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", sessionToken: "" };

test("the example in Amazon's documentation produces the documented signature", () => {
  const { authorization, "x-amz-date": at } = signForAws(request, key);
  assert.equal(at, "20150830T123600Z");
  assert.equal(
    authorization,
    "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/iam/aws4_request, SignedHeaders=content-type;host;x-amz-date, Signature=5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7",
  );
});

test("the session token of a temporary key is sent, and signed", () => {
  const headers = signForAws(request, { ...key, sessionToken: "a-token" });
  assert.equal(headers["x-amz-security-token"], "a-token");
  assert.match(headers.authorization ?? "", /host;x-amz-date;x-amz-security-token/);
});
