/** Text files decode the same in any editor's or shell's encoding, and errors do not reveal their content. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readSecret } from "../../src/adapters/notify/secret.ts";
import { readTsigKey } from "../../src/edge/dns/keys.ts";
import { decodeText, readEnvironment, readTextFile } from "../../src/host/files/text-file.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const text = "name: Köln\r\npassword: hush\n";
const swapped = (bytes: Buffer) => Buffer.from(bytes).swap16();

test("UTF-8, and UTF-16 with a byte-order mark, are the same text", () => {
  const marked = `\uFEFF${text}`;
  for (const [name, bytes] of Object.entries({
    "UTF-8": Buffer.from(text),
    "UTF-8 with a mark": Buffer.from(marked),
    "UTF-16LE with a mark": Buffer.from(marked, "utf16le"),
    "UTF-16BE with a mark": swapped(Buffer.from(marked, "utf16le")),
  }))
    assert.deepEqual(decodeText(bytes), { kind: "text", text }, name);
  assert.deepEqual(decodeText(Buffer.alloc(0)), { kind: "text", text: "" });
  assert.deepEqual(decodeText(Buffer.from("x")), { kind: "text", text: "x" });
});

test("third-party key and environment files are read in Windows encodings", (t) => {
  const folder = temporaryDirectory(t);
  const file = (name: string, content: string) => {
    const path = join(folder, name);
    writeFileSync(path, `\uFEFF${content}\r\n`, "utf16le");
    return path;
  };
  assert.deepEqual(readSecret(file("hook", "https://chat.example/x")), {
    kind: "read",
    text: "https://chat.example/x",
  });
  const key = readTsigKey(file("tsig", 'key "k" { algorithm hmac-sha256; secret "c2VjcmV0"; };'));
  assert.equal(key.secret, "c2VjcmV0");
  assert.deepEqual(
    readEnvironment(file("region", "# here\r\n REGION = \"eu-west\" \r\nETCD_NAME='a b'\r\nX=y")),
    {
      REGION: "eu-west",
      ETCD_NAME: "a b",
      X: "y",
    },
  );
});

test("an unsupported encoding is reported with its line, without the content", () => {
  const decoded = decodeText(Buffer.from("password: hush\nname: Köln\n", "latin1"));
  assert.equal(decoded.kind, "undecodable");
  assert.match(decoded.because, /^line 2, column 8 is not UTF-8: .*save it as UTF-8$/);
  assert.doesNotMatch(decoded.because, /hush|K/);
  const wide = decodeText(Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]));
  assert.ok(wide.kind === "undecodable" && wide.because.includes("saved as UTF-8"));
});

test("an unreadable file is named in the error", (t) => {
  const path = join(temporaryDirectory(t), "secret");
  assert.throws(() => readTextFile(path), { code: "HOLDFAST_FILE_UNREADABLE", message: /secret/ });
  writeFileSync(path, Buffer.from("h\xFCsh", "latin1"));
  assert.throws(() => readTextFile(path), {
    code: "HOLDFAST_FILE_UNREADABLE",
    message: /secret: line 1, column 2/,
  });
  writeFileSync(path, `\uFEFF${text}`);
  assert.equal(readTextFile(path), text);
});
