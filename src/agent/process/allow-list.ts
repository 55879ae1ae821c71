/** Decides whether this host allows the commands and libraries of a topology from the control store. */
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { permissionsNeeded } from "../../core/config/host-permissions.ts";
import type { HostName } from "../../core/model/id.ts";
import type { Topology } from "../../core/model/topology.ts";
import { readFileIfAny, replaceFile } from "../../host/files/atomic-file.ts";
import { textIn } from "../../host/files/best-effort.ts";
import { compileInThread } from "./stored-topology.ts";

/** A host without this file allows everything. */
export const allowListIn = (configDir: string) => join(configDir, "postgres.allow");

interface Host {
  readonly region: HostName;
  /** The host's topology file. */
  readonly file: string;
  readonly stateDir: string;
}

export class AllowList {
  readonly #host: HostName;
  readonly #file: string;
  readonly #rollbackFile: string;
  /** The permissions of the previous topology, while a rollback may need them. */
  #forRollback: readonly string[];

  constructor({ region, file, stateDir }: Host) {
    this.#host = region;
    this.#file = allowListIn(dirname(file));
    this.#rollbackFile = join(stateDir, "rollback.allow");
    this.#forRollback = linesOf(textIn(this.#rollbackFile));
  }

  /** One message for each permission that `next` lacks. What the host already runs needs none. */
  async refusals(next: Topology, running: Topology): Promise<readonly string[]> {
    const known = [...permissionsNeeded(running, this.#host), ...this.#forRollback];
    const added = permissionsNeeded(next, this.#host).filter((line) => !known.includes(line));
    const text = added.length === 0 ? null : readFileIfAny(this.#file);
    if (text === null) return [];
    const allowed = await Promise.all(linesOf(text).map((line) => this.#expand(line)));
    return added
      .filter((line) => !allowed.flat().includes(line))
      .map(
        (line) =>
          `${this.#host} allows this change only with the following line in its ${this.#file}: ${line}`,
      );
  }

  /** `topology FILE` allows everything in that file. */
  async #expand(line: string): Promise<readonly string[]> {
    const file = /^topology (\/.*)$/.exec(line)?.[1];
    if (file === undefined) return [line];
    const topology = await compileInThread(file, textIn(file));
    return typeof topology === "string" ? [] : permissionsNeeded(topology, this.#host);
  }

  /** Keeps the permissions of a replaced topology for a rollback. Pass null when the rollout has succeeded. */
  retain(previous: Topology | null): void {
    this.#forRollback = previous === null ? [] : permissionsNeeded(previous, this.#host);
    try {
      if (this.#forRollback.length === 0) rmSync(this.#rollbackFile, { force: true });
      else replaceFile(this.#rollbackFile, `${this.#forRollback.join("\n")}\n`);
    } catch {
      // A full disk must not stop a rollout. Only an agent that restarts meanwhile needs the file.
    }
  }
}

const linesOf = (text: string) => text.split("\n").map((line) => line.trim());
