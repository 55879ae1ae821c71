/** Region host names resolve only inside the lab, and can be lost and restored while a process runs. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { assignHostNames, hostsFileOf, writeHostsFile } from "../../../../src/lab/net/host-names.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const teller = `
const { lookup } = require("node:dns/promises");
const tell = () => lookup(process.argv[1], 4).then(({ address }) => address, () => "lost").then((word) => {
  console.log(word);
  setTimeout(tell, 20);
});
tell();`;

test("a process loses and regains the DNS names of regions, which never resolve on the host", {
  timeout: 60_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const root = temporaryDirectory(context);
  const west = { name: "eu-west", namespace: "", address: "127.0.0.77", prefix: [] };
  // Nothing listens there, so a lookup fails immediately instead of timing out.
  const [place] = assignHostNames([west], "127.0.0.1", root);
  assert.ok(place);
  const [command, ...args] = [...place.prefix, process.execPath, "-e", teller, place.hostName];
  const child = spawn(command as string, args, { stdio: ["ignore", "pipe", "inherit"] });
  const exited = once(child, "exit");
  try {
    const file = hostsFileOf({ root }, west.name);
    const steps = [
      { word: west.address, next: () => writeHostsFile(file, []) },
      { word: "lost", next: () => writeHostsFile(file, [west]) },
      { word: west.address, next: () => undefined },
    ];
    for await (const word of createInterface(child.stdout)) {
      if (word !== steps[0]?.word) continue;
      steps.shift()?.next();
      if (steps.length === 0) break;
    }
    assert.deepEqual(steps, []);
    await assert.rejects(lookup(place.hostName));
  } finally {
    child.kill("SIGKILL");
    await exited;
  }
});
