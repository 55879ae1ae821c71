/**
 * Keeps PostgreSQL's programs away from the agent's secrets, state and process, although they run under its account.
 *
 * The rest of the host stays accessible, because tablespaces, logs and the files of an `archive_command` may be anywhere.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { readFileIfAny } from "../../../../host/files/atomic-file.ts";
import { readAs } from "../../../../host/files/read-as.ts";
import { packageDirectory } from "../../../../host/program-file.ts";
import { DatabaseError } from "../../database-error.ts";
import type { Sandbox } from "./landlock.ts";

const paths = z.array(z.string().startsWith("/"));
/** `writable` lists exceptions inside the other two. */
const policySchema = z.object({ hidden: paths, readOnly: paths, writable: paths });
export type SandboxPolicy = z.infer<typeof policySchema>;

/** A host without this file has no sandbox. */
export const sandboxFileIn = (configDir: string) => join(configDir, "postgres-sandbox.json");

/** Selects the policy for this process and its children. */
export function useSandboxOf(configDir: string): void {
  process.env.HOLDFAST_SANDBOX = sandboxFileIn(configDir);
}

export function activeSandboxFile(): string {
  return process.env.HOLDFAST_SANDBOX ?? [sandboxFileIn("/etc/holdfast")].find(existsSync) ?? "";
}

/** What one program needs, even inside a hidden directory. The paths must exist when it starts. */
export interface Access {
  readonly readOnly?: readonly string[];
  readonly writable?: readonly string[];
  /** Where it may create symbolic links. Elsewhere, a link could make the agent read or write a hidden file for it. */
  readonly links?: readonly string[];
}

/** Returns null if this host has no policy. Throws if the policy is unreadable, because PostgreSQL could cause that with chmod. */
export function hostSandbox(binDir: string, access: Access = {}): Sandbox | null {
  const policy = readSandboxPolicy();
  if (policy === null) return null;
  const { hidden } = policy;
  const installation = [binDir, ...["lib", "share"].map((name) => join(dirname(binDir), name))];
  const readOnly = [...installation, ...(access.readOnly ?? [])];
  const writable = ["/", ...policy.writable, ...(access.writable ?? [])];
  const unwritable = [...hidden, ...policy.readOnly, ...readOnly, packageDirectory, process.execPath];
  return {
    hasNetwork: true,
    rules: [
      { right: "list", paths: ["/"] },
      { right: "read", paths: [...writable, ...readOnly], except: hidden },
      { right: "write", paths: writable, except: unwritable },
      { right: "link", paths: access.links ?? [], except: unwritable },
    ],
  };
}

export function readSandboxPolicy(file = activeSandboxFile()): SandboxPolicy | null {
  const text = file ? readFileIfAny(file) : null;
  if (text === null) return null;
  const policy = readAs<SandboxPolicy>(policySchema, text);
  if (policy !== null) return policy;
  throw new DatabaseError(
    "HOLDFAST_PG_START",
    `${file} must be JSON with the lists "hidden", "readOnly" and "writable" of absolute paths: correct it, or delete it and run "holdfast security harden"`,
    { retryable: true },
  );
}
