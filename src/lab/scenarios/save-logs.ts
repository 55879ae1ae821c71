/**
 * Keeps the evidence of a scenario that was not met: logs, recordings of the agents, all requests of the clients, and the
 * topology. The data is removed with the lab.
 */
import { cpSync, mkdirSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import type { LabLayout } from "../layout.ts";

/** Longer files are left out, to protect the disk. */
const fileMaxBytes = 256 << 20;

/** Directory in which the clients record their requests and the results. */
export function clientsDirectory(layout: LabLayout): string {
  return join(layout.root, "clients");
}

/** Creates `to` if it is missing, and replaces files of the same names. */
export function saveLogs(layout: LabLayout, to: string): void {
  mkdirSync(to, { recursive: true });
  cpSync(layout.topologyFile, join(to, basename(layout.topologyFile)));
  copy(clientsDirectory(layout), join(to, "clients"), /\.jsonl?$/);
  for (const { name, dir, member } of layout.regions) {
    copy(join(dir, "logs"), join(to, name), /\.log$/);
    copy(join(dir, "state"), join(to, name), /\.jsonl$/);
    if (member) copy(`${member.dataDir}.holdfast`, join(to, name), /\.log(\.\w+)?$/);
  }
}

function copy(from: string, to: string, wanted: RegExp): void {
  cpSync(from, to, {
    recursive: true,
    force: true,
    filter: (source) => {
      const stat = statSync(source, { throwIfNoEntry: false });
      if (!stat) return false;
      return source === from || (stat.isFile() && wanted.test(source) && stat.size <= fileMaxBytes);
    },
  });
}
