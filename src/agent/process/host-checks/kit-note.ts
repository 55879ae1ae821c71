/** Compares the note that the last `holdfast kit` on this host has left with what a restore needs now. The note contains no secret. */
import { dirname, join } from "node:path";
import { z } from "zod";
import { locationOf } from "../../../core/model/archive.ts";
import type { HostCheck } from "../../../core/model/host-requirements.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { digest } from "../../../host/digest.ts";
import { textIn } from "../../../host/files/best-effort.ts";
import { readAs } from "../../../host/files/read-as.ts";
import { sasPeriodOf } from "./sas-expiry.ts";

/** Something that a restore needs from the kit. */
interface Part {
  readonly id: string;
  readonly title: string;
}

const kitNote = z.object({ writtenAt: z.number(), parts: z.array(z.object({ id: z.string() })) });

export const kitNoteFile = (secretsDir: string) => join(dirname(secretsDir), "last-kit.json");

/** Undefined if no kit was written on this host. */
export function checkKit(topology: Topology, secretsDir: string): HostCheck["kit"] {
  const note = readAs<z.infer<typeof kitNote>>(kitNote, textIn(kitNoteFile(secretsDir)));
  if (note === null) return undefined;
  const missing = describeKit(topology).filter(({ id }) => !note.parts.some((one) => one.id === id));
  return { writtenAt: note.writtenAt, lacks: [...new Set(missing.map(({ title }) => title))] };
}

/** Other credentials than a SAS are left out: some are replaced every hour, and their provider can issue new ones after a disaster. */
export function describeKit({ dataStores }: Pick<Topology, "dataStores">): readonly Part[] {
  return dataStores.flatMap(({ name, archive }) => {
    const { keyFile, places = [] } = archive ?? {};
    const keys = (keyFile ? textIn(keyFile) : "").match(/^\s*(AGE-SECRET-KEY-|age1)\S+/gim) ?? [];
    return [
      ...keys.map((key) => ({ id: digest(key.trim()), title: `a key of ${keyFile}` })),
      ...places.flatMap((place) => {
        const id = `${name} ${locationOf(place)}`;
        const title = `the destination ${place.name} of ${name}`;
        const sas = sasPeriodOf(place);
        return [
          { id, title },
          ...(sas ? [{ id: `${id} ${sas.endsAt}`, title: `the current SAS for ${title}` }] : []),
        ];
      }),
    ];
  });
}
