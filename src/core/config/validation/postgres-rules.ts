/** Checks the PostgreSQL fields of a data store without a server. The agent later checks the rest with the installed one. */
import {
  defaultRole,
  hbaSyntaxError,
  managedSettingReason,
  reservedRoles,
  settingSyntaxError,
} from "../../model/database/postgres.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

export function postgresViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => [
    ...settings(draft),
    ...rules(draft),
    ...names(draft, "databases"),
    ...names(draft, "roles"),
    ...owners(draft),
  ]);
}

function settings(draft: Draft<"DataStore">): readonly Violation[] {
  const found: Violation[] = [];
  const names = new Set<string>();
  for (const [name, value = ""] of Object.entries(draft.spec.settings ?? {})) {
    const path = ["spec", "settings", name];
    const plain = name.toLowerCase();
    const tell = (message: string, hint: string) => found.push({ draft, path, message, hint });
    const unwritable = settingSyntaxError(name, value);
    const because = managedSettingReason(name, value);
    if (names.has(plain))
      tell(`${name} is listed twice`, "setting names are case-insensitive in PostgreSQL: keep one");
    else if (plain === "shared_preload_libraries")
      tell(`${name} has its own field`, `write it as spec.preload: [${value.replaceAll(/["']/g, "")}]`);
    else if (unwritable !== "") tell(`${name} cannot be set: ${unwritable}`, "leave it out, or correct it");
    else if (because !== "") tell(`${name} cannot be set to ${quote(value)}`, `${because}: leave it out`);
    names.add(plain);
  }
  return found;
}

const ofPostgres = ["template0", "template1", "postgres"];

function names(draft: Draft<"DataStore">, room: "databases" | "roles"): readonly Violation[] {
  const found: Violation[] = [];
  const seen = new Set<string>();
  for (const [index, each] of (draft.spec[room] ?? []).entries()) {
    const name = each?.name;
    if (name === undefined) continue;
    const tell = (message: string, hint: string) =>
      found.push({ draft, path: ["spec", room, index, "name"], message, hint });
    if (seen.has(name)) tell(`${quote(name)} is listed twice`, "keep one of the two");
    else if (room === "databases" && ofPostgres.includes(name))
      tell(`${quote(name)} is reserved by PostgreSQL`, "give the database another name");
    else if (room === "roles" && reservedRoles.includes(name))
      tell(`${quote(name)} is a role reserved by Holdfast`, "give your role another name");
    else if (room === "roles" && name.startsWith("pg_"))
      tell(
        `${quote(name)} begins with pg_, which is reserved for PostgreSQL's own roles`,
        "give it another name",
      );
    seen.add(name);
  }
  return found;
}

function owners(draft: Draft<"DataStore">): readonly Violation[] {
  const known = [defaultRole, ...(draft.spec.roles ?? []).map((role) => role?.name)];
  return (draft.spec.databases ?? []).flatMap((database, index) => {
    const owner = database?.owner;
    if (owner === undefined || known.includes(owner) || known.includes(undefined)) return [];
    const path = ["spec", "databases", index, "owner"];
    const hint = `add it to spec.roles, or use one of ${known.join(", ")}`;
    return [{ draft, path, message: `unknown role ${quote(owner)}`, hint }];
  });
}

function rules(draft: Draft<"DataStore">): readonly Violation[] {
  return (draft.spec.hba ?? []).flatMap((line, index) => {
    const because = line === undefined ? null : hbaSyntaxError(line);
    if (because === null) return [];
    const message = `${quote(line ?? "")} is not a rule of pg_hba.conf: ${because}`;
    const hint = "write a line such as: host all reporting samehost scram-sha-256";
    return [{ draft, path: ["spec", "hba", index], message, hint }];
  });
}
