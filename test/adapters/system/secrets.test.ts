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
  ['{"user": "root",\n "password": "pw",}', /:2:19: invalid JSON: \w/],
  ['{"user": "root"\n "password": "pw"}', /:2:2: invalid JSON: \w/],
  ["{'user': 'pw'}", /:1:2: invalid JSON: \w/],
  ['{"user": pw}', /:1:10: invalid JSON: \w/],
  ['{"user" "pw"}', /:1:9: invalid JSON: \w/],
  ['{"user": "pw\n"}', /:1:13: invalid JSON: \w/],
  ['{"user": "p\\pw"}', /:1:13: invalid JSON: \w/],
  ['{"user": "pw"', /:1:14: invalid JSON: \w/],
  ['{"user": "pw"} pw', /:1:16: invalid JSON: \w/],
  ['// ours\n{"user": 1}', /:1:1: invalid JSON: \w/],
  ['{ # ours\n"user": 1}', /:1:3: invalid JSON: \w/],
  ['{"user": 01}', /:1:11: invalid JSON: \w/],
  ['{"user": ["pw",]}', /:1:16: invalid JSON: \w/],
  ["", /:1:1: invalid JSON: \w/],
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
  refused(() => readReplicatorPassword(folder), /postgres\.json:1:71: invalid JSON/);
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
