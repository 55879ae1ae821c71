/**
 * What a witness's secrets folder lacks: all database passwords but that for replication, and the key to their changes.
 *
 * Only installations with that key (`holdfast init` creates it) withhold anything. Without it, a change carries all passwords to all hosts.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { hostOf, regionOfHost } from "../core/model/hosts.ts";
import type { RegionName } from "../core/model/id.ts";
import type { Topology } from "../core/model/topology.ts";
import { jsonIfAny } from "./files/json.ts";
import { readTextIfAny } from "./files/text-file.ts";

export const passwordsFile = "postgres.json";
export const rolesFile = "roles.json";
export const passwordsKeyFile = "passwords.key";
/** The first two files, encrypted with the third. A witness keeps it, and passes it on with a change of another secret. */
export const sealedPasswordsFile = "passwords.sealed";

export const hasPasswordsKey = (folder: string) => existsSync(join(folder, passwordsKeyFile));

export function isWitness({ regions, dataStores }: Topology, region: RegionName): boolean {
  const hasMember = dataStores.some(({ members }) => members.some((member) => hostOf(member) === region));
  return (
    !hasMember &&
    regions.some(({ name, role }) => name === regionOfHost({ regions }, region) && role === "witness")
  );
}

/** A witness's `postgres.json`, from a complete one. */
export function withheldPasswords(text: string): string {
  const { replicator } = JSON.parse(text) as { readonly replicator: string };
  return `${JSON.stringify({ replicator, isWitness: true }, null, 2)}\n`;
}

export function isWithheld(text: string): boolean {
  return (jsonIfAny(text) as { readonly isWitness?: unknown } | null | undefined)?.isWitness === true;
}

/** Why the folder cannot serve a task that needs the passwords; empty: it can. */
export function whyNoPasswords(folder: string): string {
  return isWithheld(readTextIfAny(join(folder, passwordsFile)) ?? "")
    ? `${folder} belongs to a witness, and has no database passwords`
    : "";
}
