/** What the processes of a server are doing, read from /proc: a server that starts or shuts down accepts no query. */
import { join } from "node:path";
import { textIn } from "../../../../host/files/best-effort.ts";
import { treePathsOf } from "./postmaster.ts";
import { findTree, isAlive, type TreeProcess } from "./process-tree.ts";

/** The only process of its type in a server. Its id is cached, because a search of /proc takes up to 20 ms. */
export class AuxiliaryProcess {
  readonly #dataDir: string;
  readonly #title: RegExp;
  #found: TreeProcess | undefined;

  constructor(dataDir: string, type: "checkpointer" | "startup") {
    this.#dataDir = dataDir;
    this.#title = new RegExp(`^postgres: (\\S+: )?${type}\\b`);
  }

  /** Empty if the process does not run, or the system has no such file. */
  read(file: "cmdline" | "io"): string {
    const { pid } = this;
    return pid === undefined ? "" : textIn(`/proc/${pid}/${file}`);
  }

  get pid(): number | undefined {
    if (!this.#found || !isAlive(this.#found))
      this.#found = findTree(treePathsOf(this.#dataDir)).find(({ pid }) =>
        this.#title.test(textIn(`/proc/${pid}/cmdline`)),
      );
    return this.#found?.pid;
  }
}

/** The status line of postmaster.pid: `starting`, `ready`, `standby` or `stopping`; empty if it is not written yet. */
export function statusOf(dataDir: string): string {
  return textIn(join(dataDir, "postmaster.pid")).split("\n")[7]?.trim() ?? "";
}
