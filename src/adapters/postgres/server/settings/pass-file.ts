/** The file from which a standby's WAL receiver reads its password: one line, for the role `replicator`. */
import { existsSync, readFileSync } from "node:fs";

export function passFileText(password: string): string {
  return `*:*:*:replicator:${password.replace(/[:\\]/g, "\\$&")}\n`;
}

/** The password in the file, or null if there is none yet. */
export function readPassFile(path: string): string | null {
  if (!existsSync(path)) return null;
  const line = /^\*:\*:\*:replicator:(.*)$/m.exec(readFileSync(path, "utf8"))?.[1];
  return line?.replace(/\\(.)/g, "$1") ?? null;
}
