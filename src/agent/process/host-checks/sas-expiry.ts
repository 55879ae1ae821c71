/** Warns before the SAS of an Azure container expires. No other credentials of an archive say when they end. */
import type { HostProblem } from "../../../core/model/host-requirements.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { ArchiveDestination, Topology } from "../../../core/model/topology.ts";
import { textIn } from "../../../host/files/best-effort.ts";

const warnMaxMs = 30 * 86_400_000;

export function checkSasExpiry(
  host: string,
  { dataStores }: Pick<Topology, "dataStores">,
  now: WallMs,
): readonly HostProblem[] {
  return dataStores.flatMap(({ name, archive }) =>
    (archive?.places ?? []).flatMap((place): HostProblem | [] => {
      const sas = sasPeriodOf(place);
      if (sas === null) return [];
      // At most a quarter of its lifetime, so that a short-lived SAS that is renewed on time raises no alert.
      const [leftMs, warnMs] = [sas.endsAt - now, Math.min(warnMaxMs, (sas.endsAt - sas.beginsAt) / 4)];
      if (warnMs <= leftMs) return [];
      return {
        code: "archive",
        subject: `${name}/${place.name}/sas/${host}`,
        severity: leftMs < warnMs / 10 ? "error" : "warning",
        text: `the SAS for the archive of ${name} in ${place.name} on ${host} ${leftMs < 0 ? "expired" : "expires"} at ${new Date(sas.endsAt).toISOString()}`,
        advice: `put a new SAS into ${sas.file} on every database host, and run "holdfast kit FILE"`,
      };
    }),
  );
}

/** Null unless this host has a SAS that names its end. A user delegation SAS also ends with its key (`ske`). */
export function sasPeriodOf({ to }: ArchiveDestination) {
  if (to.kind !== "azure" || to.credentialsFile === undefined) return null;
  const fields = new URLSearchParams(textIn(to.credentialsFile).trim());
  const times = (...names: string[]) =>
    names.map((name) => Date.parse(fields.get(name) ?? "")).filter(Number.isFinite);
  const [beginsAt, endsAt] = [Math.max(0, ...times("st", "skt")), Math.min(...times("se", "ske"))];
  return Number.isFinite(endsAt) ? { file: to.credentialsFile, beginsAt, endsAt } : null;
}
