/**
 * One zone of an edge, built from its configuration, its files and the routing table whenever one of them changes.
 *
 * If a file cannot be read, the old content stays in use, and the state reports it. A zone whose files were never readable gets
 * no answers, because an answer without its records would say that they do not exist.
 */
import { formatName, type WireName } from "../../core/dns/name.ts";
import { originOf, serviceNamesOf } from "../../core/dns/service-zone.ts";
import { ZoneSigner } from "../../core/dns/sign.ts";
import { ZoneHistory } from "../../core/dns/transfer.ts";
import type { TsigKey } from "../../core/dns/tsig.ts";
import { viewsOf, type ZoneViews } from "../../core/dns/views.ts";
import { serialOf } from "../../core/dns/zone.ts";
import { parseZoneFile, type ZoneRecord, zoneFileMaxBytes } from "../../core/dns/zone-file.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import { readZoneText } from "../../host/files/zone-text.ts";
import { Aliases } from "./aliases.ts";
import type { ZoneConfig } from "./dns-config.ts";
import { noTableReason, type ZoneState } from "./dns-messages.ts";
import { DynamicUpdates } from "./dynamic-updates.ts";
import { readSigner, readTsigKey, signingPeriodAt } from "./keys.ts";
import { providerUpdateTarget } from "./provider-updates.ts";
import { Updater } from "./updater.ts";

/**
 * Content that does not come from the table (zone file, keys, aliases) reaches secondaries at most once per period, with a
 * new serial. Periods follow the wall clock, so edges agree on the serial regardless of when they started or read their
 * files.
 */
const periodSeconds = 300;
/** Serials per table, so that a secondary gets the next table even from an edge whose clock is this many periods slow. */
const serialsPerTable = 16;
/** Periods between full zone transfers, which are needed because edges may have read a new file in different periods. */
const fullTransferEveryPeriods = 12;

interface Files {
  readonly records: readonly ZoneRecord[];
  readonly signer: ZoneSigner | null;
  /** The keys of the secondaries, in their order. */
  readonly keys: readonly TsigKey[];
  readonly updaters: readonly Updater[];
  readonly signingPeriod: number;
}

export class ServedZone {
  readonly config: ZoneConfig;
  readonly origin: WireName;
  readonly history = new ZoneHistory();
  views: ZoneViews | null = null;
  #files: Files | null = null;
  #fileError = "";
  /** Why the newest table is not served. The string is empty if that table is served. */
  #tableError = "";
  /** The period in which the content for secondaries was last compared. */
  #period = 0;
  readonly #aliases: Aliases | null;

  /** `onChange` is called when the addresses of an alias change. */
  constructor(config: ZoneConfig, nowSeconds: number, onChange: () => void) {
    this.config = config;
    this.origin = originOf(config);
    const hasAliases = Object.keys(config.aliases).length > 0;
    this.#aliases = hasAliases ? new Aliases(config.aliases, this.origin, onChange) : null;
    this.readFiles(nowSeconds);
  }

  get keys(): readonly TsigKey[] {
    return this.#files?.keys ?? [];
  }

  /** Whether the signatures are due for renewal. */
  needsSigning(nowSeconds: number): boolean {
    return this.#files?.signer != null && this.#files.signingPeriod !== signingPeriodAt(nowSeconds);
  }

  readFiles(nowSeconds: number): void {
    const { dnssec, secondaries, updates, providers } = this.config;
    const names = serviceNamesOf(this.config);
    const signingPeriod = signingPeriodAt(nowSeconds);
    try {
      const previous = this.#files;
      this.#files = {
        records: this.#readRecords(),
        signer: dnssec ? new ZoneSigner(readSigner(dnssec.keyFiles, signingPeriod)) : null,
        keys: secondaries.map(({ keyFile }) => readTsigKey(keyFile)),
        updaters: [
          ...updates.map(
            ({ address, keyFile, zone }) =>
              new DynamicUpdates({
                server: address,
                zone: zone === undefined ? this.origin : originOf({ domain: zone }),
                key: readTsigKey(keyFile),
                names,
              }),
          ),
          ...providers.map((provider) => providerUpdateTarget(provider, names)),
        ].map((target) => new Updater(target)),
        signingPeriod,
      };
      for (const updater of previous?.updaters ?? []) updater.close();
      this.#fileError = "";
    } catch (error) {
      this.#fileError = (error as Error).message;
    }
  }

  /** Whether secondaries may need a newer serial. */
  needsNewSerial(nowSeconds: number): boolean {
    return this.config.secondaries.length > 0 && this.#period !== periodAt(nowSeconds);
  }

  /** Rebuilds the zone, and returns whether to notify secondaries. If the result is invalid, the previous zone stays in use. */
  rebuild(table: RoutingTable, avoidedRegions: ReadonlySet<RegionName>, nowSeconds: number): boolean {
    const period = periodAt(nowSeconds);
    if (this.#period !== period && period % fullTransferEveryPeriods === 0) this.history.forget();
    this.#period = period;
    if (this.#files === null) return false;
    const { records, signer, signingPeriod, updaters } = this.#files;
    let serialOffset = signer ? signingPeriod : 0;
    if (this.config.secondaries.length > 0) serialOffset = period + table.generation * (serialsPerTable - 1);
    const source = {
      plan: this.config,
      records: [...records, ...(this.#aliases?.records ?? [])],
      table,
      serialOffset,
    };
    try {
      this.views = viewsOf(source, (zone) => signer?.sign(zone) ?? zone, avoidedRegions);
      this.#tableError = "";
    } catch (error) {
      this.#tableError = `cannot build a DNS zone from routing table ${table.generation}: ${(error as Error).message}`;
      return false;
    }
    for (const updater of updaters) updater.setDesired(this.views.baseZone, table);
    // A secondary without the addresses of an alias would respond that there are none.
    return this.#aliases?.isReady !== false && this.history.add(this.views.baseZone);
  }

  get state(): ZoneState {
    return {
      domain: formatName(this.origin).slice(0, -1),
      serial: this.views && serialOf(this.views.baseZone),
      names: this.views?.baseZone.nodes.size ?? 0,
      because: this.#fileError || this.#tableError || (this.views ? "" : noTableReason),
      updates: (this.#files?.updaters ?? []).map(({ server, problem }) => ({ server, because: problem })),
    };
  }

  #readRecords(): readonly ZoneRecord[] {
    const { file } = this.config;
    if (file === undefined) return [];
    const { text, include } = readZoneText(file, zoneFileMaxBytes);
    const { records, problems } = parseZoneFile(text, this.origin, include);
    const [first] = problems;
    if (first) throw new Error(`${first.file ?? file}, line ${first.line}: ${first.message}`);
    // An empty file is typical of a failed export, or of an editor that is still writing.
    if (records.length === 0 && this.#files !== null && this.#files.records.length > 0)
      throw new Error(`${file} has no records any more: if that is intended, restart the edge`);
    return records;
  }
}

function periodAt(nowSeconds: number): number {
  return Math.floor(nowSeconds / periodSeconds);
}
