/** Opens one place of an archive, with its keys. */
import { accessSync, constants, existsSync } from "node:fs";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { RegionName, StoreName } from "../../core/model/id.ts";
import type { ArchivePlace, Topology } from "../../core/model/topology.ts";
import { userName } from "../../host/accounts.ts";
import { readTextFile } from "../../host/text-file.ts";
import type { Objects } from "../../ports/objects.ts";
import { readAgeKey } from "./age.ts";
import { BucketObjects } from "./bucket.ts";
import { FolderObjects } from "./folder.ts";
import { PackedObjects } from "./packed.ts";

/** `keyFile`: read at each use, so that a new one needs no restart; absent: nothing is encrypted. */
export function openPlace({ to }: ArchivePlace, store: StoreName, keyFile?: string): Objects {
  const place = to.kind === "folder" ? new FolderObjects(to.path, store) : new BucketObjects(to, store);
  return new PackedObjects(place, () => (keyFile === undefined ? null : readKey(keyFile)));
}

/** A sentence for each file with keys of an archive that this process, the agent of `region`, cannot read. */
export function lackingKeys({ dataStores }: Topology, region: RegionName): readonly string[] {
  const files = dataStores
    .filter(({ members }) => members.some((member) => member.region === region))
    .flatMap(({ archive }) => [
      archive?.keyFile,
      ...(archive?.places ?? []).map(({ to }) => (to.kind === "s3" ? to.credentialsFile : undefined)),
    ]);
  return [...new Set(files)].flatMap((file) => {
    try {
      if (file !== undefined) accessSync(file, constants.R_OK);
      return [];
    } catch {
      const mend = existsSync(file ?? "") ? `chown ${userName()} ${file}` : `put it there, for ${userName()}`;
      return [`the host of ${region} cannot read ${file}, which an archive needs: ${mend}`];
    }
  });
}

function readKey(path: string) {
  try {
    return readAgeKey(readTextFile(path));
  } catch (cause) {
    const because = cause instanceof Error ? cause.message : String(cause);
    throw new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `the key of the archive, ${path}: ${because}`, cause);
  }
}
