/** Which versions of a service have responded in the last `recentMs`, by entry region. */
import type { EdgeName, RegionName } from "../../model/id.ts";
import { type RegionOutcomes, recentMs, type VersionCounts } from "../../model/review/outcomes.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";

interface VersionReading {
  readonly edge: EdgeName;
  readonly region: RegionName;
  readonly boot: string;
  readonly uptimeMs: SpanMs;
  readonly at: InstantMs;
  /** Since the edge started. */
  readonly totals: Readonly<Record<string, VersionCounts>>;
}

interface Increase extends VersionCounts {
  readonly at: InstantMs;
  readonly region: RegionName;
  readonly version: string;
}

export class RecentVersions {
  readonly #last = new Map<EdgeName, VersionReading>();
  #increases: Increase[] = [];

  add(reading: VersionReading): void {
    const { edge, region, boot, uptimeMs, at, totals } = reading;
    const last = this.#last.get(edge);
    if (last?.boot === boot && uptimeMs <= last.uptimeMs) return;
    this.#last.set(edge, reading);
    // The first totals, and those after a gap, cover an unknown time.
    if (last === undefined || recentMs < at - last.at) return;
    this.#increases = this.#increases.filter((increase) => at - recentMs < increase.at);
    for (const [version, total] of Object.entries(totals)) {
      const before = last.boot === boot ? last.totals[version] : undefined;
      const served = Math.max(0, total.served - (before?.served ?? 0));
      const failed = Math.max(0, total.failed - (before?.failed ?? 0));
      if (0 < served + failed) this.#increases.push({ at, region, version, served, failed });
    }
  }

  view(region: RegionName, now: InstantMs): Pick<RegionOutcomes, "versions"> {
    const sums = new Map<string, VersionCounts>();
    for (const increase of this.#increases) {
      if (increase.region !== region || increase.at <= now - recentMs) continue;
      const { served = 0, failed = 0 } = sums.get(increase.version) ?? {};
      sums.set(increase.version, { served: served + increase.served, failed: failed + increase.failed });
    }
    return sums.size === 0 ? {} : { versions: Object.fromEntries(sums) };
  }
}
