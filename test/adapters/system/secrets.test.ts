/**
 * Secret files that operators write: any editor's encoding is read, and no error message reveals their
 * content.
 */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { inspect } from "node:util";
import { loadOrMakeSecrets, readReplicatorPassword } from "../../../src/adapters/adapters.ts";
import { readEtcdSecrets } from "../../../src/adapters/system/secrets.ts";
import { parseJson } from "../../../src/host/files/json.ts";
import { readToken } from "../../../src/host/token.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** Each defect -> the location and text of its error. Every input contains `pw`. */
const faults: readonly (readonly [text: string, told: RegExp])[] = [
  ['{"user": "root",\n "password": "pw",}', /:2:18: remove the comma before "}"$/],
  ['{"user": "root"\n "password": "pw"}', /:2:2: a comma or "}" is missing here$/],
  ["{'user': 'pw'}", /:1:2: a name in double quotes is expected here$/],
  ['{"user": pw}', /:1:10: a value is expected here; text needs double quotes$/],
  ['{"user" "pw"}', /:1:9: a colon is missing here$/],
  ['{"user": "pw\n"}', /:1:10: a string in double quotes is not closed on its line$/],
  ['{"user": "p\\pw"}', /:1:12: a backslash is not escaped here/],
  ['{"user": "pw"', /:1:14: the text ends before its "}"$/],
  ['{"user": "pw"} pw', /:1:16: there is text after the end of the JSON value$/],
  ['// ours\n{"user": 1}', /:1:1: JSON has no comments: remove this one$/],
  ['{ # ours\n"user": 1}', /:1:3: JSON has no comments/],
  ['{"user": 01}', /:1:10: a value is expected here/],
  ['{"user": ["pw",]}', /:1:15: remove the comma before "]"$/],
  ["", /:1:1: the file is empty$/],
];

test("a JSON syntax error gives its position, and quotes none of the text", () => {
  for (const [text, reported] of faults)
    assert.throws(
      () => parseJson(text, "/secrets/x.json"),
      (error: Error) => {
        assert.match(error.message, reported);
        assert.doesNotMatch(inspect(error).replaceAll(/\n {4}at .*/g, ""), /pw/);
        return true;
      },
      text,
    );
});

test("every JSON syntax error has a position within the text", () => {
  const sound = '{"a": [1, -2.5e3, "x\\u00e9\\n", {"b": null}, []], "c": {}, "d": true}';
  for (let at = 0; at < sound.length; at++)
    for (const put of ["", ",", '"', "}", "\\", "\n", "x"]) {
      const text = sound.slice(0, at) + put + sound.slice(at + 1);
      let isJson = true;
      try {
        JSON.parse(text);
      } catch {
        isJson = false;
      }
      if (isJson) assert.ok(parseJson(text, "x"));
      else
        assert.throws(
          () => parseJson(text, "x"),
          (error: Error) => !error.message.includes("after the end") || /[\]}"\w]\s*\S/.test(text),
          text,
        );
    }
});

test("secrets with a byte-order mark are read, and an invalid one is reported by file and position, never by content", async (t) => {
  const folder = temporaryDirectory(t);
  const write = (name: string, text: string | Buffer) => writeFileSync(join(folder, name), text);
  mkdirSync(folder, { recursive: true });
  write("etcd-user.json", '\ufeff{"user":"root","password":"pw"}\n');
  write("postgres.json", Buffer.from('\ufeff{"admin":"a1","replicator":"r1","app":"p1"}', "utf16le"));
  write("token", "\ufeffone-token\r\n");
  assert.deepEqual((await readEtcdSecrets(folder)).credentials, { user: "root", password: "pw" });
  assert.equal(readReplicatorPassword(folder), "r1");
  assert.equal(loadOrMakeSecrets(folder).token, "one-token");

  const refused = (read: () => unknown, reported: RegExp) =>
    assert.throws(read, (error: Error & { code?: string }) => {
      assert.equal(error.code, "HOLDFAST_SECRET_INVALID");
      assert.match(error.message, reported);
      assert.doesNotMatch(inspect(error), /Str0ng/);
      return true;
    });
  write("postgres.json", '{"holdfast":"Str0ng-admin","replicator":"Str0ng-repl","app":"Str0ng-app"}\n');
  refused(() => loadOrMakeSecrets(folder), /postgres\.json lacks "admin"; it should read \{"admin": /);
  write("postgres.json", '{"admin":"Str0ng-admin","replicator":"Str0ng-repl","app":"Str0ng-app",}\n');
  refused(() => readReplicatorPassword(folder), /postgres\.json:1:70: remove the comma before "}"/);
  write("postgres.json", '{"admin":"Str0ng-admin","replicator":"Str0ng\\nrepl","app":7}\n');
  refused(
    () => readReplicatorPassword(folder),
    /"replicator" in .*postgres\.json contains a control character/,
  );
  write("token", "my Str0ng token\n");
  refused(() => readToken(join(folder, "token")), /the token in .*token contains a space .*character 3/);
  write("token", " \n");
  refused(() => readToken(join(folder, "token")), /token is empty/);
  assert.equal(readToken(join(folder, "none")), null);
});
