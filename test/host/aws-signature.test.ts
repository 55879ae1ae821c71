/** AWS request signatures for Route 53, checked against Amazon's published examples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { awsKeyIn, sha256, signForAws } from "../../src/host/network/aws-signature.ts";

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

test("an empty value in a credentials file does not take the next line, and quotes are no part of a value", () => {
  const read = (...lines: string[]) => awsKeyIn(`[default]\r\n${lines.join("\r\n")}`, "file");
  assert.deepEqual(
    read('aws_access_key_id = "id"', "aws_secret_access_key='secret'", "aws_session_token =", "region = eu"),
    { id: "id", secret: "secret", sessionToken: "" },
  );
  assert.throws(() => read("aws_access_key_id=", "aws_secret_access_key=secret"), /must contain/);
});
