/** Settings that keep the host's package tools from disrupting Holdfast. The Debian package ships the same files. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { replaceFile } from "../host/files/atomic-file.ts";
import { packageDirectory } from "../host/program-file.ts";

/** Maps each installed file to its source in this package. */
export const packageSettings = {
  "/etc/needrestart/conf.d/holdfast.conf": "systemd/needrestart.conf",
  "/etc/apt/apt.conf.d/02autoremove-holdfast": "systemd/apt.conf",
};

/** Installs the settings of the tools that this host has, and keeps existing files. Needs root. */
export function installPackageSettings(): void {
  for (const [file, source] of Object.entries(packageSettings))
    if (existsSync(dirname(file)) && !existsSync(file))
      replaceFile(file, readFileSync(join(packageDirectory, source)), 0o644);
}
