/** A running process reloads its trust directory, and remembers that every process uses TLS. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createCa } from "../../../../src/adapters/system/certificate-authority.ts";
import { HostTrust } from "../../../../src/adapters/system/host-trust.ts";
import { makeTrust } from "../../../../src/adapters/system/trust-directory.ts";
import { agentOf } from "../../../../src/host/trust/identity.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();

test("a process gets a certificate once its host has a CA, and keeps it while the CA's file is corrupt", async () => {
  const folder = join(root, "trust");
  const notes: string[] = [];
  const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
  const trust = await HostTrust.open(folder, wish, (text) => notes.push(text));
  const shown = () => trust.live.credentials;
  assert.equal(shown(), null);
  trust.require(true);
  assert.equal(trust.live.isRequired, false);

  await makeTrust(folder, "orders");
  await trust.look();
  const first = shown();
  assert.deepEqual(first?.identity, wish.identity);

  writeFileSync(join(folder, "authority.pem"), "no certificate\n");
  await trust.look();
  await trust.look();
  assert.equal(shown() === first, true);
  assert.deepEqual([notes.length, /authority\.pem\) contains no/.test(notes[0] ?? "")], [1, true]);
});

test("a file that changes while a certificate is issued is picked up at the next check", async () => {
  const folder = join(root, "meanwhile");
  const authority = await makeTrust(folder, "orders");
  const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
  const other = (await createCa("orders")).certificate;
  const opening = HostTrust.open(folder, wish, () => undefined);
  // Creating it takes hundreds of milliseconds.
  await new Promise((done) => setTimeout(done, 20));
  writeFileSync(join(folder, "authority.pem"), authority.certificate + other);
  const trust = await opening;
  await trust.look();
  assert.equal(trust.live.credentials?.texts.authorities, authority.certificate + other);
});

test("a corrupt process certificate is reissued, and does not prevent an agent from starting", async () => {
  const folder = join(root, "damaged");
  await makeTrust(folder, "orders");
  writeFileSync(join(folder, "agent-eu-west.pem"), "\0\0\0");
  const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
  const trust = await HostTrust.open(folder, wish, () => undefined);
  assert.deepEqual(trust.live.credentials?.identity, wish.identity);
});

test("a restarted process requires TLS if every process used it", async () => {
  const folder = join(root, "required");
  await makeTrust(folder, "orders");
  const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
  const open = () => HostTrust.open(folder, wish, () => undefined);
  const trust = await open();
  trust.require(true);
  assert.equal((await open()).live.isRequired, true);
  trust.require(false);
  assert.equal(existsSync(join(folder, "required")), false);
});

test("on a full disk, the TLS requirement is saved once space is available", async (context) => {
  const folder = join(root, "full");
  mkdirSync(folder);
  try {
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=64k", "tmpfs", folder], { stdio: "pipe" });
  } catch (error) {
    if (process.env.CI === "true") throw error;
    return context.skip(`LEFT OUT: needs root and the right to mount a tmpfs (${(error as Error).message})`);
  }
  try {
    await makeTrust(folder, "orders");
    const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
    const notes: string[] = [];
    const open = () => HostTrust.open(folder, wish, (text) => notes.push(text));
    const trust = await open();
    const ballast = join(folder, "ballast");
    assert.throws(() => {
      for (let n = 0; n < 100; n++) appendFileSync(ballast, Buffer.alloc(4096, 1));
    }, /ENOSPC/);
    trust.require(true);
    trust.require(true);
    assert.equal(trust.live.isRequired, true);
    assert.deepEqual(
      [notes.length, /but this state could not be saved for the next start: .*ENOSPC/.test(notes[0] ?? "")],
      [1, true],
    );
    rmSync(ballast);
    trust.require(true);
    assert.equal((await open()).live.isRequired, true);
  } finally {
    execFileSync("umount", ["-l", folder]);
  }
});
