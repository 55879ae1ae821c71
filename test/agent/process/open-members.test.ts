/** An agent whose data directory was replaced runs without that member, and still votes. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { MemberParts } from "../../../src/agent/parts.ts";
import { openMembers } from "../../../src/agent/process/open-members.ts";
import { HoldfastError } from "../../../src/core/model/error-code.ts";
import type { Member } from "../../../src/core/model/topology.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("an agent runs without a member whose data was replaced, and opens it once the directory is restored", async (context) => {
  const folder = temporaryDirectory(context);
  const dataDir = join(folder, "pg-west");
  const member = { name: "pg-west", region: "west", dataDir } as Member;
  const parts = {} as MemberParts;
  let isForeign = true;
  const open = async () => {
    if (isForeign) throw new HoldfastError("HOLDFAST_PG_FOREIGN_DATA", "it belongs to pg-east");
    return parts;
  };
  const output: string[] = [];
  const log = (_: string, text: string) => void output.push(text);
  await assert.rejects(openMembers([member], open, log), /it belongs to pg-east/, "the first start");

  mkdirSync(`${dataDir}.holdfast`);
  writeFileSync(`${dataDir}.holdfast/member.json`, "{}");
  const { members, openLate } = await openMembers([member], open, log);
  assert.equal(members.size, 0);
  assert.match(output.join(), /the data of pg-west was replaced; .*: it belongs to pg-east/);
  isForeign = false;
  const late: string[] = [];
  await openLate((name) => late.push(name), context.signal);
  assert.deepEqual([late, members.get("pg-west")], [["pg-west"], parts]);
});

test("an agent that starts after its cluster was released runs without that member", async (context) => {
  const dataDir = temporaryDirectory(context);
  const member = { name: "pg-west", region: "west", dataDir: join(dataDir, "main") } as Member;
  mkdirSync(`${member.dataDir}.holdfast`);
  writeFileSync(`${member.dataDir}.holdfast/adoption.json`, '{"schema":1,"phase":"released"}');
  const open = () => Promise.reject(new HoldfastError("HOLDFAST_PG_FOREIGN_DATA", "it has no marker"));
  const output: string[] = [];
  const { members } = await openMembers([member], open, (_, text) => void output.push(text));
  assert.equal(members.size, 0);
  assert.match(output.join(), /the data of pg-west was released; the agent runs without this member/);
});
