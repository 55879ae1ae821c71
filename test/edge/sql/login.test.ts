/** A recorded login is repeated without the password, as long as the role's StoredKey is unchanged (RFC 5802). */
import assert from "node:assert/strict";
import { createHash, createHmac, pbkdf2Sync, timingSafeEqual } from "node:crypto";
import { test } from "node:test";
import { clientKeyOf, Login, LoginRecorder } from "../../../src/edge/sql/handover/login.ts";
import { message } from "../parts/wire-server.ts";

const hmac = (key: Buffer, text: string) => createHmac("sha256", key).update(text).digest();
const hash = (bytes: Buffer) => createHash("sha256").update(bytes).digest();
const salt = Buffer.from("salt");
const saltedOf = (password: string) => pbkdf2Sync(password, salt, 4096, 32, "sha256");
const storedKeyOf = (password: string) => hash(hmac(saltedOf(password), "Client Key"));

const request = (kind: number, text = "") => {
  const head = Buffer.alloc(4);
  head.writeUInt32BE(kind);
  return message("R", Buffer.concat([head, Buffer.from(text)]));
};
const firstMessage = (text: string) => {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(text.length);
  return message("p", Buffer.concat([Buffer.from("SCRAM-SHA-256\0"), length, Buffer.from(text)]));
};

/** Records the login of a client with the right password. `header`: `n` does not support channel binding, and `y` does. */
function watch(password: string, header = "n"): LoginRecorder {
  const witness = new LoginRecorder();
  const bare = "n=app,r=client";
  const challenge = `r=clientserver,s=${salt.toString("base64")},i=4096`;
  const channel = Buffer.from(`${header},,`).toString("base64");
  const withoutProof = `c=${channel},r=clientserver`;
  const clientKey = hmac(saltedOf(password), "Client Key");
  const signature = hmac(hash(clientKey), [bare, challenge, withoutProof].join(","));
  const proof = Buffer.from(clientKey.map((byte, at) => byte ^ (signature[at] ?? 0))).toString("base64");
  witness.fromServer(request(10, "SCRAM-SHA-256\0\0"));
  witness.fromClient(firstMessage(`${header},,${bare}`));
  witness.fromServer(request(11, challenge));
  witness.fromClient(message("p", `${withoutProof},p=${proof}`));
  witness.fromServer(Buffer.concat([request(12, "v=x"), request(0), message("S", "TimeZone\0UTC\0")]));
  return witness;
}

for (const header of ["n", "y"])
  test(`the ClientKey is derived from a login with the header ${header}, and logs in again`, () => {
    const scram = watch("secret", header).recorded?.scram;
    assert.ok(scram);
    const clientKey = clientKeyOf(scram, storedKeyOf("secret"));
    assert.ok(clientKey && timingSafeEqual(hash(clientKey), storedKeyOf("secret")));
    const login = new Login(clientKey);
    const answer = (bytes: Buffer) =>
      login.respond({ type: "R", body: bytes.subarray(5) })?.toString("latin1");
    const first = answer(request(10, "SCRAM-SHA-256-PLUS\0SCRAM-SHA-256\0\0"));
    const bare = /n,,(.*)$/s.exec(first ?? "")?.[1] ?? "";
    const challenge = `${bare.slice(bare.indexOf("r="))}server,s=c2FsdA==,i=4096`;
    const [, withoutProof = "", proof = ""] =
      /^p.{4}(.*),p=(.*)$/s.exec(answer(request(11, challenge)) ?? "") ?? [];
    const signature = hmac(storedKeyOf("secret"), [bare, challenge, withoutProof].join(","));
    const shown = Buffer.from(Buffer.from(proof, "base64").map((byte, at) => byte ^ (signature[at] ?? 0)));
    assert.deepEqual(hash(shown), storedKeyOf("secret"));
    assert.equal(answer(request(12, "v=x")), undefined);
  });

test("no ClientKey is derived after a password change", () => {
  const scram = watch("secret").recorded?.scram;
  assert.ok(scram);
  assert.equal(clientKeyOf(scram, storedKeyOf("other")), null);
});

test("a plain-text or MD5 password is not stored", () => {
  for (const kind of [3, 5]) {
    const witness = new LoginRecorder();
    witness.fromServer(request(kind, "salt"));
    witness.fromClient(message("p", "secret\0"));
    witness.fromServer(request(0));
    assert.equal(witness.recorded, null);
  }
});

test("a login without a password is repeated only if none is required", () => {
  const witness = new LoginRecorder();
  witness.fromServer(Buffer.concat([request(0), message("S", "TimeZone\0UTC\0"), message("K", "12345678")]));
  assert.equal(witness.recorded?.scram, null);
  assert.equal(witness.recorded?.key?.toString(), "12345678");
  assert.equal(witness.recorded?.settings.get("TimeZone"), "UTC");
  assert.throws(() =>
    new Login(null).respond({ type: "R", body: request(10, "SCRAM-SHA-256\0\0").subarray(5) }),
  );
});
