/** Certificates and keys in the formats that CAs, email and Windows deliver. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pairOf, warningsWithoutKey } from "../../../src/host/certificate-pair.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();

const openssl = (...args: readonly string[]) => execFileSync("openssl", args, { cwd: folder, stdio: "pipe" });
const read = (name: string) => readFileSync(join(folder, name));
const curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];

function authority(name: string): void {
  openssl(
    "req",
    "-x509",
    ...curve,
    "-days",
    "9",
    "-subj",
    `/CN=${name}`,
    "-keyout",
    `${name}.key`,
    "-out",
    `${name}.crt`,
  );
}

/** Signed by `by`. */
function signed(name: string, by: string, extensions: string, days = 9): void {
  writeFileSync(join(folder, "extensions"), extensions);
  openssl("req", "-new", ...curve, "-subj", `/CN=${name}`, "-keyout", `${name}.key`, "-out", `${name}.csr`);
  openssl(
    ...["x509", "-req", "-in", `${name}.csr`, "-CA", `${by}.crt`, "-CAkey", `${by}.key`, "-CAcreateserial"],
    ...["-days", `${days}`, "-extfile", "extensions", "-out", `${name}.crt`],
  );
}

authority("root");
signed("middle", "root", "basicConstraints=critical,CA:TRUE");
signed("shop.example", "middle", "subjectAltName=DNS:shop.example");
const [root, middle, own, key] = ["root.crt", "middle.crt", "shop.example.crt", "shop.example.key"].map(
  read,
) as [Buffer, Buffer, Buffer, Buffer];
const now = Date.now();
const whole = pairOf(Buffer.concat([own, middle, root]), key);

test("a chain is served in the correct order, whatever the file's order, encoding or extra text", () => {
  assert.deepEqual(whole.warningsAt(now), []);
  assert.equal(whole.certificate.subjectAltName, "DNS:shop.example");
  const windows = Buffer.from(
    `\uFEFF${Buffer.concat([root, own, middle]).toString().replaceAll("\n", "\r\n")}`,
    "utf16le",
  );
  for (const file of [
    Buffer.concat([root, middle, own]),
    Buffer.concat([middle, Buffer.from("issuer: x\n"), root, own]),
    windows,
  ])
    assert.equal(pairOf(file, key).cert, whole.cert);
  // All in one file, as HAProxy requires.
  const one = Buffer.concat([key, own, middle, root]);
  assert.equal(pairOf(one, one).cert, whole.cert);
  openssl("x509", "-in", "shop.example.crt", "-outform", "der", "-out", "own.der");
  assert.equal(pairOf(read("own.der"), key).certificate.fingerprint256, whole.certificate.fingerprint256);
});

test("a missing intermediate, a wrong validity period and a missing host name each raise a warning", () => {
  const [alone, ...more] = pairOf(own, key).warningsAt(now);
  assert.deepEqual(more, []);
  assert.match(alone?.message ?? "", /certificate of "middle", which signed it, is not in the file/);
  assert.match(alone?.hint ?? "", /fullchain.pem/);
  assert.deepEqual(pairOf(Buffer.concat([middle, own]), key).warningsAt(now), [], "a root is known or not");
  assert.deepEqual(warningsWithoutKey(own, now), [alone]);
  const day = 86_400_000;
  assert.match(whole.warningsAt(now + 10 * day)[0]?.message ?? "", /has expired, on /);
  assert.match(whole.warningsAt(now - day)[0]?.message ?? "", /valid from .* on/);
  assert.match(pairOf(root, read("root.key")).warningsAt(now)[0]?.message ?? "", /no host in subjectAltName/);
});

test("an intermediate certificate that expires before its leaf is reported", () => {
  signed("renewed.example", "middle", "subjectAltName=DNS:renewed.example", 90);
  const renewed = pairOf(Buffer.concat([read("renewed.example.crt"), middle]), read("renewed.example.key"));
  assert.deepEqual(renewed.warningsAt(Date.now()), []);
  const [expired, ...more] = renewed.warningsAt(now + 20 * 86_400_000);
  assert.deepEqual(more, []);
  assert.match(expired?.message ?? "", /certificate of "middle" in the same file has expired, on /);
});

test("an unusable certificate or key is reported with a fix, without revealing the key", () => {
  openssl("pkey", "-in", "shop.example.key", "-aes256", "-passout", "pass:hush", "-out", "locked.key");
  const rows: readonly (readonly [cert: Buffer, key: Buffer, because: RegExp])[] = [
    [own, read("locked.key"), /has a passphrase.*openssl pkey -in/],
    [own, read("middle.key"), /key does not match the certificate DNS:shop.example/],
    [key, own, /file contains a private key: the two may have been swapped/],
    [own, own, /private key file contains a certificate/],
    [read("shop.example.csr"), key, /a certificate signing request/],
    [Buffer.from("hello"), key, /contains no certificate in PEM.*openssl pkcs12/],
    [own, Buffer.from(""), /private key file contains no key in PEM/],
  ];
  for (const [cert, secret, because] of rows)
    assert.throws(
      () => pairOf(cert, secret),
      ({ message }: Error) => because.test(message) && !message.includes(key.toString().slice(40, 60)),
      String(because),
    );
});
