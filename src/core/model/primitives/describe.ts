/** Formats durations, sizes and lists for display. */
import type { SpanMs } from "../time.ts";

/** 90000 -> `90s`: the largest unit without a fraction, as `holdfast.yaml` takes it. */
export function formatDuration(ms: SpanMs): string {
  if (ms === 0) return "0s";
  const units = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000 };
  for (const [unit, unitMs] of Object.entries(units)) if (ms % unitMs === 0) return `${ms / unitMs}${unit}`;
  return `${ms}ms`;
}

/** Three digits at most: `850 ms`, `6.37 s`, `43.2 min`, `7.2 h`. */
export function describeSpan(ms: SpanMs): string {
  if (ms === 0) return "0 s";
  if (ms < 1_000) return `${digits(ms)} ms`;
  if (ms < 120_000) return `${digits(ms / 1_000)} s`;
  if (ms < 7_200_000) return `${digits(ms / 60_000)} min`;
  return `${digits(ms / 3_600_000)} h`;
}

function digits(value: number): string {
  return String(Number(value.toPrecision(value < 1000 ? 3 : 12)));
}

/** `today`, `yesterday`, `12 days ago` */
export function describeDaysAgo(ms: SpanMs): string {
  const days = Math.floor(ms / 86_400_000);
  if (days <= 0) return "today";
  return days === 1 ? "yesterday" : `${days} days ago`;
}

const namedMax = 3;

/** `eu-west, eu-central and eu-north`. A longer list is cut off with "and N more". */
export function describeNames(names: readonly string[]): string {
  const more = names.length - namedMax;
  if (more > 0) return `${names.slice(0, namedMax).join(", ")} and ${more} more`;
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}

/** Rounded up: `1 MiB`, `640 MiB`, `24 GiB`. */
export function describeSize(bytes: number): string {
  const mebibytes = Math.ceil(bytes / 2 ** 20);
  return mebibytes < 10_240 ? `${mebibytes} MiB` : `${Math.ceil(mebibytes / 1024)} GiB`;
}

/** Removes the trailing command from a message, for resolved problems and for pages that offer a button instead. */
export function withoutCommand(text: string): string {
  return text.replace(
    /[:;] (?:(?:if that is impossible, )?to accept the loss of writes, )?(?:run: )?holdfast [a-z]+ [\w.-]+(?: --if-epoch \d+ --reason TEXT)?(?: --allow-data-loss)?$/,
    "",
  );
}
