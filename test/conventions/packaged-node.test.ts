/** The Debian package takes Node only from an archive with the pinned checksum. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { hash } from "node:crypto";
import { once } from "node:events";
import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import manifest from "../../package.json" with { type: "json" };
import { addOfficialNode, downloadNode, findNode, pins } from "../../scripts/packaged-node.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("the archive of the required Node version is unpacked only if its checksum matches", (t) => {
  const directory = temporaryDirectory(t);
  assert.equal(findNode("arm64", directory).add, null);

  const name = pins.official.arm64.file.replace(".tar.gz", "");
  assert.ok(name.startsWith(`node-v${manifest.engines.node.replace(">=", "")}.`));
  mkdirSync(join(directory, name, "bin"), { recursive: true });
  for (const file of ["bin/node", "bin/npm", "LICENSE"]) writeFileSync(join(directory, name, file), file);
  const archive = join(directory, `${name}.tar.gz`);
  execFileSync("tar", ["-czf", archive, "-C", directory, name]);
  const target = join(directory, "package");
  assert.throws(() => findNode("arm64", directory).add?.(target, directory), /SHA-256/);
  assert.equal(existsSync(target), false);

  addOfficialNode(archive, hash("sha256", readFileSync(archive)), target);
  assert.deepEqual(globSync(["bin/*", "licenses/*/*"], { cwd: target }).sort(), [
    "bin/node",
    "licenses/nodejs/LICENSE",
  ]);
});

test("a download is kept only if it is complete and has the pinned checksum, and is not repeated", async (t) => {
  const directory = temporaryDirectory();
  const pin = { file: "node-v1.2.3-linux-x64.tar.gz", sha256: hash("sha256", "genuine") };
  const server = createServer(({ url }, response) => {
    const [, mirror] = url?.endsWith(`/v1.2.3/${pin.file}`) ? url.split("/") : [];
    if (mirror === "cut") response.write("gen", () => response.destroy());
    else response.writeHead(mirror === "missing" ? 404 : 200).end(mirror);
  });
  t.after(() => {
    server.close().closeAllConnections();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const from = (mirror: string) =>
    downloadNode(pin, directory, `http://127.0.0.1:${(server.address() as AddressInfo).port}/${mirror}/`);
  await assert.rejects(from("altered"), /SHA-256/);
  assert.match((await from("missing")) ?? "", /404/);
  assert.notEqual(await from("cut"), null);
  assert.deepEqual(globSync("*", { cwd: directory }), []);
  assert.deepEqual([await from("genuine"), await from("altered")], [null, null]);
  assert.equal(readFileSync(join(directory, pin.file), "utf8"), "genuine");
});
