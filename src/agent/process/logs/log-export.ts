/**
 * Exports the logs of an agent, and of the fencers and PostgreSQL servers on its host.
 *
 * - LOGS-1. The fencer opens no network connection. It appends its lines to a file, if the agent has created that.
 * - LOGS-2. The agent saves its position in a file only after the lines have left the host, so its successor sends the rest.
 * - LOGS-3. An agent that exits leaves its own unsent records to its successor, because the last one says why it has exited.
 */
import { rmSync, writeFileSync } from "node:fs";
import { appendFile, rm, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { errorsInLog } from "../../../adapters/adapters.ts";
import { regionOfHost } from "../../../core/model/hosts.ts";
import type { HostName } from "../../../core/model/id.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { version } from "../../../core/model/version.ts";
import { readFileIfAny } from "../../../host/files/atomic-file.ts";
import { fencerLogFile } from "../../../host/telemetry/fencer-log-file.ts";
import {
  LogExporter,
  type LogExporterOptions,
  type LogRecord,
} from "../../../host/telemetry/log-exporter.ts";
import { logResource } from "../../../host/telemetry/log-resource.ts";
import type { Runtime } from "../../../runtime/runtime.ts";
import { fencerSocket, membersIn } from "../../units.ts";
import { readNewLines } from "./log-tail.ts";

interface FollowedFile {
  readonly path: string;
  readonly exporter: LogExporter;
  readonly fields: LogRecord["fields"];
  /** Parses at most `max` records, and counts the others. */
  parse(text: string, max: number): { readonly records: readonly LogRecord[]; readonly omitted: number };
}

/** Short, so that a lost region's last errors have left it. */
const readEveryMs = 100;
/** Per file and round, which then takes a few milliseconds: a flood of SQL errors must not delay a lease renewal. */
const recordsMax = 100;
const fencerLogMaxBytes = 2 ** 20;

export class LogExport {
  /** The records that have not reached a collector since this process started. */
  dropped = 0;
  readonly #host: HostName;
  readonly #stateDir: string;
  readonly #offsetsFile: string;
  readonly #unsentFile: string;
  /** Each source has its own queue, so that PostgreSQL's errors cannot crowd out a failover. */
  readonly #agent: LogExporter;
  readonly #fencer: LogExporter;
  readonly #postgres: LogExporter;
  #files: readonly FollowedFile[] = [];
  /** The fencers' files, until they are created or removed. */
  #pendingFencerFiles: readonly string[] = [];
  #isOn = false;
  #offsets: Record<string, number>;
  #savedOffsets: string;

  constructor(host: HostName, stateDir: string, report: LogExporterOptions["report"]) {
    this.#host = host;
    this.#stateDir = stateDir;
    this.#offsetsFile = join(stateDir, "log-offsets.json");
    this.#unsentFile = join(stateDir, "log-unsent.json");
    this.#offsets = readOffsets(this.#offsetsFile);
    this.#savedOffsets = JSON.stringify(this.#offsets);
    const onDropped = (count: number) => {
      this.dropped += count;
    };
    this.#agent = new LogExporter({ onDropped, report });
    this.#fencer = new LogExporter({ onDropped, report });
    this.#postgres = new LogExporter({ onDropped, report });
  }

  /** Starts, changes or stops the export. */
  follow(topology: Topology): void {
    const { logs } = topology;
    const host = this.#host;
    const region = regionOfHost(topology, host);
    this.#agent.configure(logs, logResource("agent", version, region, host));
    this.#fencer.configure(logs, logResource("fencer", version, region, host));
    this.#postgres.configure(logs, {
      "service.name": "postgresql",
      "service.instance.id": host,
      "holdfast.region": region,
    });
    const withValues = logs?.include?.includes("sql") ?? false;
    const files = membersIn(topology, host).flatMap((member): FollowedFile[] => {
      const store = topology.dataStores.find(({ members }) => members.includes(member));
      const fields = { "holdfast.data_store": store?.name, member: member.name };
      const socket = fencerSocket({ stateDir: this.#stateDir }, member.name);
      return [
        { path: fencerLogFile(socket), exporter: this.#fencer, fields, parse: parseFencerLog },
        {
          path: join(`${member.dataDir}.holdfast`, "postgresql.log"),
          exporter: this.#postgres,
          fields: { ...fields, "db.system.name": "postgresql" },
          parse: (text, max) => errorsInLog(text, { max, withValues }),
        },
      ];
    });
    this.#isOn = logs !== undefined;
    this.#files = this.#isOn ? files : [];
    this.#pendingFencerFiles = files
      .filter(({ exporter }) => exporter === this.#fencer)
      .map(({ path }) => path);
  }

  /** Exports a line of the agent's own log. */
  push(record: LogRecord): void {
    this.#agent.push(record);
  }

  /** LOGS-3. Synchronous, for the `exit` event. */
  saveUnsent(): void {
    if (!this.#isOn || this.#agent.isEmpty) return;
    try {
      writeFileSync(this.#unsentFile, `[${this.#agent.unsent.join(",")}]`, { mode: 0o600 });
    } catch {
      // The local log has the same lines.
    }
  }

  /** LOGS-3. Call it after `follow`. */
  resumeUnsent(): void {
    try {
      const text = readFileIfAny(this.#unsentFile);
      if (text === null) return;
      rmSync(this.#unsentFile);
      if (this.#isOn)
        for (const record of JSON.parse(text) as unknown[]) this.#agent.pushEncoded(JSON.stringify(record));
    } catch {
      this.dropped++;
    }
  }

  start(runtime: Pick<Runtime, "every">): void {
    runtime.every(
      "exporting the logs of this host",
      () => (this.#isOn ? readEveryMs : 1000),
      () => this.readFiles(),
    );
  }

  /** Reads one file at a time, so that a hung disk occupies only one of Node's threads. */
  async readFiles(): Promise<void> {
    const pending = this.#pendingFencerFiles;
    // LOGS-1
    for (const path of pending)
      await (this.#isOn ? appendFile(path, "", { mode: 0o600 }) : rm(path, { force: true }));
    if (pending === this.#pendingFencerFiles) this.#pendingFencerFiles = [];
    if (!this.#isOn) this.#offsets = {};
    // LOGS-2. A full disk only causes duplicates after a restart.
    if (this.#fencer.isEmpty && this.#postgres.isEmpty) await this.#saveOffsets().catch(() => undefined);
    const errors: unknown[] = [];
    for (const file of this.#files) await this.#read(file).catch((error: unknown) => errors.push(error));
    if (0 < errors.length) throw errors[0];
  }

  /** Sends the waiting records, within `withinMs`. */
  async flush(withinMs: number): Promise<void> {
    await Promise.all(
      [this.#agent, this.#fencer, this.#postgres].map((exporter) => exporter.flush(withinMs)),
    );
  }

  async #read({ path, exporter, fields, parse }: FollowedFile): Promise<void> {
    const isFencer = exporter === this.#fencer;
    // PostgreSQL's log may hold weeks from before the export began.
    const { text, offset, hasGap } = await readNewLines(
      path,
      this.#offsets[path] ?? (isFencer ? 0 : undefined),
    );
    this.#offsets[path] = offset;
    if (isFencer && fencerLogMaxBytes < offset && text === "" && exporter.isEmpty) await truncate(path);
    if (text === "" && !hasGap) return;
    const { records, omitted } = parse(text, recordsMax);
    for (const record of records) exporter.push({ ...record, fields: { ...fields, ...record.fields } });
    // The number of records in a gap is unknown.
    this.dropped += omitted + Number(hasGap);
  }

  async #saveOffsets(): Promise<void> {
    const text = JSON.stringify(this.#offsets);
    if (text === this.#savedOffsets) return;
    await writeFile(this.#offsetsFile, text, { mode: 0o600 });
    this.#savedOffsets = text;
  }
}

function readOffsets(file: string): Record<string, number> {
  try {
    const entries = Object.entries(JSON.parse(readFileIfAny(file) ?? "{}") as Record<string, number>);
    return Object.fromEntries(entries.filter(([, offset]) => Number.isSafeInteger(offset) && 0 <= offset));
  } catch {
    return {};
  }
}

/** Fencers log a few lines per change of primary, so all are parsed. */
function parseFencerLog(text: string): ReturnType<FollowedFile["parse"]> {
  const lines = text.split("\n").slice(0, -1);
  const records = lines.flatMap((line): LogRecord[] => {
    try {
      const {
        at,
        level,
        text,
        who: _,
        ...fields
      } = JSON.parse(line) as Omit<LogRecord, "at"> & Record<"at" | "who", string>;
      return [{ at: Date.parse(at) || Date.now(), level: level === "info" ? "info" : "error", text, fields }];
    } catch {
      return [];
    }
  });
  return { records, omitted: lines.length - records.length };
}
