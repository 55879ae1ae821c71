/** Real shells complete the command line: commands, options, and names that the topology of the host has. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { findProgram } from "../../../src/host/find-program.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();

before(async () => {
  for (const shell of ["bash", "zsh", "fish"]) {
    const { code, stdout, stderr } = await holdfast(["completion", shell]);
    assert.equal(code, 0, stderr);
    writeFileSync(join(home, shell), stdout);
  }
  const topology = new URL("../../../examples/topologies/two-regions-and-witness.yaml", import.meta.url);
  copyFileSync(fileURLToPath(topology), join(home, "holdfast.yaml"));
});

const run = (program: string, ...args: readonly string[]) =>
  execFileSync(program, args, { cwd: home, encoding: "utf8", timeout: 20_000 }).trim();

test("bash offers commands, their options, choices, and regions of the topology", () => {
  const script = 'source ./bash; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _holdfast; declare -p COMPREPLY';
  const offers = (...words: readonly string[]) =>
    [...run("bash", "-c", script, "bash", "holdfast", ...words).matchAll(/"([^"]+)"/g)]
      .map(([, word]) => word)
      .join(" ");
  assert.equal(offers("swi"), "switchover");
  assert.equal(offers("traffic", "dr"), "drain");
  assert.equal(offers("test", "drill", "h"), "history");
  assert.equal(offers("drill", "h"), "history");
  assert.equal(offers("backup", "take", "--ke"), "--keep");
  assert.equal(offers("completion", ""), "bash zsh fish");
  assert.equal(offers("switchover", "--to", "eu-"), "eu-west eu-central");
  assert.equal(offers("maintenance", "eu-"), "eu-west eu-central eu-witness");
});

test("fish offers the same, with descriptions", {
  skip: findProgram("fish") === null && "needs fish",
}, () => {
  const offers = (line: string) => run("fish", "-c", `source fish; complete -C '${line}'`);
  assert.match(offers("holdfast swi"), /^switchover\t\w.*$/);
  assert.match(offers("holdfast drill h"), /^history\t/);
  assert.match(offers("holdfast switchover --to eu-w"), /^eu-west\t.*$/);
});

test("zsh completes a command at its prompt", { skip: findProgram("zsh") === null && "needs zsh" }, () => {
  const session = `zmodload zsh/zpty; zpty shell 'zsh -f -i'
zpty -w shell 'autoload -U compinit; compinit -u -D; source ./zsh; echo re""ady'; zpty -r -m shell text '*ready*'
zpty -w -n shell $'holdfast maintena\\t'; zpty -r -m shell text '*maintenance*'
zpty -w -n shell $'eu-c\\t'; zpty -r -m shell text '*eu-central*'; echo completed`;
  assert.equal(run("zsh", "-f", "-c", session), "completed");
});
