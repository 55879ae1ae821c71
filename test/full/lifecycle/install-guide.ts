/** Runs the commands of docs/guide/installation.md, and compares the output that the guides show with the real one. */
import assert from "node:assert/strict";
import { exampleIn, outdatedLines } from "../../guide-examples.ts";
import { Host } from "./host.ts";
import { currentPackage, joinCommands } from "./site.ts";
import { within } from "./within.ts";

export function compareWithGuide(guide: string, words: string, output: string): void {
  const outdated = outdatedLines(guide, words, output);
  if (outdated.length === 0) return;
  // The run fails at its end, so that it reports every outdated block.
  console.error(`${guide}.md shows\n${outdated.join("\n")}\nbut the output is\n${output}`);
  process.exitCode = 1;
}

export async function followGuide(): Promise<void> {
  const [west, east, north] = [
    new Host("west", "10.1.0.5"),
    new Host("east", "10.2.0.5"),
    new Host("north", "10.3.0.5"),
  ] as const;
  const follow = async (host: Host, words: string, join = "") => {
    const command = exampleIn("installation", words).command.replace("holdfast join TOKEN", join);
    const output = await host.run(`exec 2>&1; ${command}`);
    compareWithGuide("installation", words, output);
    return output;
  };
  for (const host of [west, east, north]) {
    await host.boot();
    await host.run(`ln -s ${currentPackage} holdfast_0_amd64.deb`);
    await follow(host, "apt install");
  }
  const [second, third] = joinCommands(await follow(west, "holdfast init"));
  await east.run(`${second} --install`);
  await follow(north, "holdfast join", third);
  for (const words of ["psql", "holdfast switchover"]) await follow(west, words);
  await within(60, async () => assert.match(await west.read("holdfast status"), /pg-west .* streaming /));
  await follow(west, "holdfast failback");
  // A reader is slower than this test, so the session of `psql` no longer counts as a recent request.
  await within(60, async () =>
    assert.match(await west.read("holdfast status"), /^OK: Health(.* streaming ){2}.*east takes over/s),
  );
  await follow(west, "holdfast status");
}
