/** The questions of `holdfast init`, in a real terminal. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { exit } from "../../../src/cli/exit.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { Terminal } from "../../cli/terminal.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const cli = programFile("src/cli/cli.ts");
const configDir = join(home, "config");
const init = `${process.execPath} ${cli} init --no-start --config-dir ${configDir} --state-dir ${home}/state`;

test("init shows the possible data loss of the chosen layout, and changes nothing if the user declines", async () => {
  using terminal = new Terminal(init);
  await terminal.answer([
    [/Name of your service/, "shop"],
    [/Layout \[synchronous\]/, "two"],
    [/Layout \[synchronous\]/, "two-regions"],
    [/Region of this host/, "west"],
    [/address at which/, "127.0.0.1"],
    [/two other zones/, "127.0.0.2, 127.0.0.3"],
    [/second region/, "east"],
    [/address of its host/, "127.0.0.4"],
    [/RPO/, "8s"],
    ...[/\[approve\]/, /Port/, /\[1h\]/, /Replay/, /Archive/, /Pager/].map((one) => [one, ""] as const),
    [/Install this layout\?/, "n"],
  ]);
  assert.equal(await terminal.exitCode(), exit.interrupted);
  assert.match(terminal.output, /west lost +at most the last 8 s/);
  assert.equal(existsSync(configDir), false);
});

for (const [name, key] of Object.entries({ "Ctrl-C": "\x03", "Ctrl-D": "\x04" }))
  test(`${name} at a question changes nothing`, async () => {
    using terminal = new Terminal(init);
    await terminal.until(/Name of your service/);
    terminal.type(key);
    assert.equal(await terminal.exitCode(), exit.interrupted);
    assert.equal(existsSync(configDir), false);
  });
