/** Certificate revocation lists that OpenSSL creates for an external CA. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { agentOf } from "../../../../src/host/trust/identity.ts";
import { isRevoked, readLists, revocationsIn } from "../../../../src/host/trust/revocations.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();

/** A CA that numbers its certificates 01, 02 and so on, as `openssl ca` does. */
function foreignAuthority(folder: string, name: string) {
  const at = join(root, folder);
  mkdirSync(at);
  writeFileSync(
    join(at, "ca.cnf"),
    `[ca]
default_ca = own
[own]
dir = .
database = index.txt
new_certs_dir = .
serial = serial
crlnumber = crlnumber
default_md = sha256
policy = any
unique_subject = no
crl_extensions = list
[any]
commonName = supplied
[list]
authorityKeyIdentifier = keyid:always
issuingDistributionPoint = critical, @place
[place]
fullname = URI:http://ca.example/revoked.crl
[delta]
2.5.29.27 = critical, DER:02:01:01
`,
  );
  for (const [file, text] of Object.entries({ "index.txt": "", serial: "01\n", crlnumber: "01\n" }))
    writeFileSync(join(at, file), text);
  const openssl = (...words: readonly string[]) =>
    execFileSync("openssl", words, { cwd: at, stdio: ["ignore", "pipe", "pipe"] });
  const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  openssl("req", "-x509", ...newKey, "-utf8", "-subj", name, "-keyout", "ca.key", "-out", "ca.pem");
  const own = ["-config", "ca.cnf", "-cert", "ca.pem", "-keyfile", "ca.key", "-batch"];
  return {
    text: (file: string) => readFileSync(join(at, file), "utf8"),
    issue(): X509Certificate {
      openssl("req", ...newKey, "-subj", "/CN=edge", "-keyout", "leaf.key", "-out", "leaf.csr");
      openssl("ca", ...own, "-days", "3", "-in", "leaf.csr", "-out", "leaf.pem");
      writeFileSync(join(at, "shown.pem"), openssl("x509", "-in", "leaf.pem"));
      return new X509Certificate(readFileSync(join(at, "shown.pem")));
    },
    revoke(certificate: X509Certificate, ...reason: readonly string[]): void {
      writeFileSync(join(at, "bad.pem"), certificate.toString());
      openssl("ca", ...own, "-revoke", "bad.pem", ...reason);
    },
    /** The file as `openssl ca` writes it, or in another form. */
    list(options: readonly string[] = ["-crldays", "3"], form: readonly string[] = []): Buffer {
      openssl("ca", ...own, "-gencrl", ...options, "-out", "list.pem");
      if (form.length > 0) openssl("crl", "-in", "list.pem", ...form, "-out", "list.out");
      return readFileSync(join(at, form.length > 0 ? "list.out" : "list.pem"));
    },
  };
}

test("revocation lists of external CAs are read in each of their formats", { timeout: 180_000 }, () => {
  const west = foreignAuthority("west", "/O=Müller  & Söhne/CN=Issuing CA 1");
  const [bad, held, good] = [west.issue(), west.issue(), west.issue()];
  const empty = revocationsIn(west.list());
  assert.deepEqual([readLists(empty).length, isRevoked(empty, bad)], [1, false]);
  west.revoke(bad, "-crl_reason", "keyCompromise");
  west.revoke(held, "-crl_hold", "holdInstructionReject");
  const other = foreignAuthority("other", "/CN=Another");
  // Each CA has a certificate with the serial number 01.
  const same = other.issue();
  assert.equal(same.serialNumber, bad.serialNumber);
  const pem = west.list();
  const forms = {
    PEM: pem,
    DER: west.list(undefined, ["-outform", "DER"]),
    "PEM below its text": west.list(undefined, ["-text"]),
    "with the lines of Windows": Buffer.from(pem.toString().replaceAll("\n", "\r\n")),
    "as PowerShell saves it": Buffer.from(`\uFEFF${pem}`, "utf16le"),
    "after that of another authority": Buffer.concat([other.list(), pem]),
    "with a year after 2049": west.list(["-crldays", "20000"]),
    "beside an older one": Buffer.concat([pem, Buffer.from(empty)]),
    "beside one that says only what has changed": Buffer.concat([
      ...[pem, west.list(["-crldays", "1", "-crlexts", "delta"])],
    ]),
  };
  for (const [form, file] of Object.entries(forms)) {
    const text = revocationsIn(file);
    assert.deepEqual(
      [bad, held, good, same].map((one) => isRevoked(text, one)),
      [true, true, false, false],
      form,
    );
    const days = readLists(text)
      .filter(({ authority }) => authority === "Issuing CA 1")
      .map(({ endsAt }) => Math.round(((endsAt ?? 0) - Date.now()) / 86_400_000));
    assert.deepEqual(days, [form === "with a year after 2049" ? 20_000 : 3], form);
  }
});

test("a process accepts an external revocation list, and rejects a truncated one", {
  timeout: 180_000,
}, async () => {
  const authority = await createCa("orders");
  const { certificate, key } = await issueLeaf(authority, {
    identity: agentOf("orders", "eu-west"),
    hosts: [],
  });
  const list = await revocationList(authority, ["4A"]);
  const withLists = (revoked: string) =>
    new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked });
  const der = Buffer.from(list.replaceAll(/-----[^-]+-----|\s/g, ""), "base64");
  assert.equal(withLists(revocationsIn(der)).texts.revoked, list);
  assert.equal(withLists("# none yet\n").texts.revoked, "# none yet\n");
  for (const text of [list.slice(0, 200), list + list.slice(0, 200), "not a list\n", certificate])
    assert.throws(() => withLists(text), /revoked\.pem\) contains no complete list/);
});
