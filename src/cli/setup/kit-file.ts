/** Writes a recovery kit, and leaves a note of it on this host, by which the agents tell when it is outdated. */
import { describeKit, kitNoteFile } from "../../agent/process/host-checks/kit-note.ts";
import { messageOf } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import type { Kit } from "./kit.ts";

export function writeKit(file: string, kit: Kit, topology: Topology, secretsDir: string): void {
  replaceFile(file, `${JSON.stringify(kit, null, 2)}\n`, 0o600);
  noteKit(topology, secretsDir);
}

/** Records that a kit has this host's present keys. The configuration directory may be read-only, as in a container. */
export function noteKit(topology: Topology, secretsDir: string): void {
  try {
    const note = { writtenAt: Date.now(), parts: describeKit(topology) };
    replaceFile(kitNoteFile(secretsDir), `${JSON.stringify(note, null, 2)}\n`, 0o644);
  } catch (error) {
    process.stderr.write(`note: the agents cannot tell when this kit is outdated: ${messageOf(error)}\n`);
  }
}
