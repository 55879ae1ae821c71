/**
 * The allow lists of witnesses and edges (ADR 0063). A database host has every secret.
 *
 * An installation is restricted if its hosts have `admin.pub`. In an earlier one a witness also has the CA keys, and without
 * `passwords.key` all passwords.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { hostOf, regionOfHost } from "../core/model/hosts.ts";
import type { HostName } from "../core/model/id.ts";
import type { Rotation } from "../core/model/secrets.ts";
import type { Topology } from "../core/model/topology.ts";
import { jsonIfAny } from "./files/json.ts";
import { readTextIfAny } from "./files/text-file.ts";

export const passwordsFile = "postgres.json";
export const rolesFile = "roles.json";
export const passwordsKeyFile = "passwords.key";
/** The first two files, encrypted with the third. A witness keeps it, and passes it on with a change of another secret. */
export const sealedPasswordsFile = "passwords.sealed";

export const adminPublicFile = "admin.pub";
/** Lets one host request its own certificates. */
export const renewalKeyFile = "renewal.key";
/** Identifies a host of `holdfast install` to those that join. It never leaves its host. */
export const identityFile = "host-identity.pem";
/** Host -> when its secrets file was generated again. A new founding refuses the earlier files, as the lost installation did. */
export const reissuedFile = "reissued.json";
/** Stands in for `etcd-ca.key` as the sign that Holdfast runs etcd. */
export const managedEtcdFile = "etcd-managed";
/** Instructs the agent of a witness that has `passwords.key` to delete it. */
export const deleteKeysMarkerFile = "give-up-keys";

export const edgeFiles = [
  "token",
  "holdfast.pub",
  "acme.key",
  "trust/authority.pem",
  "trust/revoked.pem",
  "trust/required",
];
const witnessFiles = [...edgeFiles, "holdfast.key", adminPublicFile, "rotation.json"];
/** Made for one witness, which requests them from a database host instead of reading them from the control store. */
export const requestedFiles = [renewalKeyFile, managedEtcdFile, passwordsFile];
/** What a witness deletes when its installation becomes restricted. */
export const databaseKeyFiles = [
  "trust/authority.key",
  "etcd-ca.key",
  "login-client-secret",
  passwordsKeyFile,
];

type Files = Readonly<Record<string, string>>;

export function pickFiles(files: Files, names: readonly string[]): Files {
  return Object.fromEntries(Object.entries(files).filter(([name]) => names.includes(name)));
}

/** The part of the secrets, or of a change to them, that every witness may read. */
export function sharedWithWitnesses(files: Files): Files {
  const shared = pickFiles(files, witnessFiles);
  const rotation = JSON.parse(shared["rotation.json"] ?? "{}") as Partial<Rotation>;
  if (rotation.next?.authority === undefined) return shared;
  // A staged CA includes its private key.
  const next = { ...rotation.next, authority: "" };
  return { ...shared, "rotation.json": `${JSON.stringify({ ...rotation, next }, null, 2)}\n` };
}

export const isRestricted = (directory: string) => existsSync(join(directory, adminPublicFile));

export const hasPasswordsKey = (directory: string) => existsSync(join(directory, passwordsKeyFile));

export function isWitness({ regions, dataStores }: Topology, host: HostName): boolean {
  const hasMember = dataStores.some(({ members }) => members.some((member) => hostOf(member) === host));
  return (
    !hasMember &&
    regions.some(({ name, role }) => name === regionOfHost({ regions }, host) && role === "witness")
  );
}

/** A witness's `postgres.json`, from a complete one. */
export function withheldPasswords(text: string, replicates = true): string {
  const { replicator } = JSON.parse(text) as { readonly replicator: string };
  return `${JSON.stringify({ ...(replicates && { replicator }), isWitness: true }, null, 2)}\n`;
}

export function isWithheld(text: string): boolean {
  return (jsonIfAny(text) as { readonly isWitness?: unknown } | null | undefined)?.isWitness === true;
}

/** Returns an error message if the directory lacks the passwords, and otherwise null. */
export function whyNoPasswords(directory: string): string | null {
  return isWithheld(readTextIfAny(join(directory, passwordsFile)) ?? "")
    ? `${directory} belongs to a witness, and has no database passwords`
    : null;
}
