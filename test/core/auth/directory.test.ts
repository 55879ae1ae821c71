/** Changes to the user directory that are rejected. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { changeUsers } from "../../../src/core/auth/directory.ts";
import {
  noUsers,
  type Role,
  type UsersChange,
  type UsersRecord,
} from "../../../src/core/model/access/users.ts";

const add = (name: string, role: Role) =>
  ({ act: "add", name, role, kind: "person", services: [], regions: [], tokenForMs: 0 }) as const;
const change = (record: UsersRecord, what: UsersChange, by: string) =>
  changeUsers(record, what, { id: "1", hash: "h" }, by, 1);

function withAdmins(...names: readonly string[]): UsersRecord {
  let record: UsersRecord = { ...noUsers, sharedToken: "processes" };
  for (const name of names) {
    const changed = change(record, add(name, "admin"), "root");
    assert.ok(changed.kind === "changed");
    record = changed.record;
  }
  return record;
}

test("the only admin cannot lock all users out, but can be removed by another actor", () => {
  for (const what of [{ act: "remove", name: "ada" } as const, add("ada", "operator")]) {
    assert.equal(change(withAdmins("ada"), what, "ada").kind, "refused");
    assert.equal(change(withAdmins("ada"), what, "root").kind, "changed");
    assert.equal(change(withAdmins("ada", "bo"), what, "ada").kind, "changed");
    assert.equal(change({ ...withAdmins("ada"), sharedToken: "admin" }, what, "ada").kind, "changed");
  }
});
