/** Diagnoses the recovery kit. Each host knows only the last one that was written there, so the newest among them counts. */
import { type Diagnostic, diagnostic } from "../../model/diagnostic.ts";
import type { StatusView } from "../../model/status.ts";

const advice = 'run "holdfast kit FILE" on a database host, and keep the file outside all regions';

export function kitConditions({
  archives = [],
  hostChecks = [],
}: Pick<StatusView, "archives" | "hostChecks">): readonly Diagnostic[] {
  const kits = hostChecks.flatMap(({ kit }) => kit ?? []);
  const [newest] = kits.toSorted((a, b) => b.writtenAt - a.writtenAt);
  if (archives.length === 0 || !newest?.lacks.length) return [];
  const text = `the newest recovery kit lacks ${newest.lacks.join(", ")}`;
  return [diagnostic("archive", "kit", "warning", text, advice)];
}

/** For readiness. The host that wrote the kit may only be down, so this raises no alert. */
export function unknownKit({
  archives = [],
  hostChecks = [],
}: Pick<StatusView, "archives" | "hostChecks">): readonly Diagnostic[] {
  if (archives.length === 0 || hostChecks.length === 0 || hostChecks.some(({ kit }) => kit)) return [];
  const text =
    "no running host has a note of a recovery kit, which a restore after the loss of all hosts needs";
  return [diagnostic("archive", "kit", "notice", text, advice)];
}
