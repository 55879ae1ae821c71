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
    ...settingViolations(draft),
    ...hbaViolations(draft),
    ...nameViolations(draft, "databases"),
    ...nameViolations(draft, "roles"),
    ...ownerViolations(draft),
  ]);
}

function settingViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const violations: Violation[] = [];
  const seen = new Set<string>();
  for (const [name, value = ""] of Object.entries(draft.spec.settings ?? {})) {
    const path = ["spec", "settings", name];
    const lowerCaseName = name.toLowerCase();
    const report = (message: string, hint: string) => violations.push({ draft, path, message, hint });
    const syntaxError = settingSyntaxError(name, value);
    const because = managedSettingReason(name, value);
    if (seen.has(lowerCaseName))
      report(`${name} is listed twice`, "setting names are case-insensitive in PostgreSQL: keep one");
    else if (lowerCaseName === "shared_preload_libraries")
      report(`${name} has its own field`, `write it as spec.preload: [${value.replaceAll(/["']/g, "")}]`);
    else if (syntaxError !== "")
      report(`${name} cannot be set: ${syntaxError}`, "leave it out, or correct it");
    else if (because !== "") report(`${name} cannot be set to ${quote(value)}`, `${because}: leave it out`);
    seen.add(lowerCaseName);
  }
  return violations;
}

const reservedDatabases = ["template0", "template1", "postgres"];

function nameViolations(draft: Draft<"DataStore">, field: "databases" | "roles"): readonly Violation[] {
  const violations: Violation[] = [];
  const seen = new Set<string>();
  for (const [index, entry] of (draft.spec[field] ?? []).entries()) {
    const name = entry?.name;
    if (name === undefined) continue;
    const report = (message: string, hint: string) =>
      violations.push({ draft, path: ["spec", field, index, "name"], message, hint });
    if (seen.has(name)) report(`${quote(name)} is listed twice`, "keep one of the two");
    else if (field === "databases" && reservedDatabases.includes(name))
      report(`${quote(name)} is reserved by PostgreSQL`, "give the database another name");
    else if (field === "roles" && reservedRoles.includes(name))
      report(`${quote(name)} is a role reserved by Holdfast`, "give your role another name");
    else if (field === "roles" && name.startsWith("pg_"))
      report(
        `${quote(name)} begins with pg_, which is reserved for PostgreSQL's own roles`,
        "give it another name",
      );
    seen.add(name);
  }
  return violations;
}

function ownerViolations(draft: Draft<"DataStore">): readonly Violation[] {
  const roleNames = [defaultRole, ...(draft.spec.roles ?? []).map((role) => role?.name)];
  return (draft.spec.databases ?? []).flatMap((database, index) => {
    const owner = database?.owner;
    if (owner === undefined || roleNames.includes(owner) || roleNames.includes(undefined)) return [];
    const path = ["spec", "databases", index, "owner"];
    const hint = `add it to spec.roles, or use one of ${roleNames.join(", ")}`;
    return [{ draft, path, message: `unknown role ${quote(owner)}`, hint }];
  });
}

function hbaViolations(draft: Draft<"DataStore">): readonly Violation[] {
  return (draft.spec.hba ?? []).flatMap((line, index) => {
    const because = line === undefined ? null : hbaSyntaxError(line);
    if (because === null) return [];
    const message = `${quote(line ?? "")} is not a rule of pg_hba.conf: ${because}`;
    const hint = "write a line such as: host all reporting samehost scram-sha-256";
    return [{ draft, path: ["spec", "hba", index], message, hint }];
  });
}
