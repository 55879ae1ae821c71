/** Runs the guide's commands for certificates that an operator's own ACME client renews. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { createCa, issueLeaf } from "../../../src/adapters/system/certificate-authority.ts";
import { HostTrust } from "../../../src/adapters/system/host-trust.ts";
import { agentOf } from "../../../src/host/trust/identity.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

test("a running agent serves the certificate that an ACME client has renewed", async () => {
  const page = readFileSync(new URL("../../../docs/guide/tls.md", import.meta.url), "utf8");
  const [, commands] = /renewal\.test\.ts\. -->\n```sh\n([\s\S]+?)```/.exec(page) ?? [];
  assert.ok(commands);
  const folder = join(root, "trust");
  mkdirSync(folder);
  const authority = await createCa("orders");
  writeFileSync(join(folder, "authority.pem"), authority.certificate);
  const wish = { identity: agentOf("orders", "eu-west"), hosts: ["west.example"] };
  /** Like certbot: replaces the pair in place, and then runs the hook. */
  const renew = async () => {
    const { certificate, key } = await issueLeaf(authority, wish);
    writeFileSync(join(root, "privkey.pem"), key);
    writeFileSync(join(root, "fullchain.pem"), certificate);
    execFileSync("sh", ["-euc", commands.replace("/etc/holdfast/secrets/trust", folder)], {
      env: { ...process.env, RENEWED_LINEAGE: root },
    });
    return certificate;
  };
  const first = await renew();
  const trust = await HostTrust.open(folder, wish, (text) => assert.fail(text));
  assert.ok(trust.live.credentials?.texts.leaf.includes(first));
  const second = await renew();
  await trust.look();
  assert.ok(trust.live.credentials?.texts.leaf.includes(second));
});
