/** `holdfast doctor`: measure store, disks, clocks and links from this host, judge each figure, and advise. */

import { setTimeout as pause } from "node:timers/promises";
import { type Command, InvalidArgumentError, Option } from "commander";
import { makeId } from "../../adapters/adapters.ts";
import { parseAddress } from "../../core/config/decoding/units.ts";
import { type Diagnostic, worstOf } from "../../core/model/diagnostic.ts";
import { doctorJson, severityNames } from "../../core/model/diagnostic-json.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { Address, Topology } from "../../core/model/topology.ts";
import { backupLines } from "../doctor/backup-lines.ts";
import { certificateLines, revocationLines } from "../doctor/certificate-lines.ts";
import { dnsLines } from "../doctor/dns-lines.ts";
import { agentLines, diskLines, featureLines, nameLines, watchLoop } from "../doctor/host-lines.ts";
import { storeLines } from "../doctor/store-lines.ts";
import { versionLines } from "../doctor/version-lines.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { secretsDir } from "../host-options.ts";
import { parseSpan, parseSpanWithin } from "../input/span.ts";
import { localRegions } from "../local-regions.ts";
import { measurementTable } from "../output/diagnostics.ts";
import { paintFor } from "../output/paint.ts";
import { printJson } from "../output/print.ts";
import { runningTopology } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options {
  readonly region?: string;
  readonly secretsDir: string;
  readonly for: number;
  readonly etcdElection: number;
  readonly json?: boolean;
}

/** In a shorter run the 99th percentile is just the maximum, and users would not wait for a longer one. */
const spanMs = { min: 3000, max: 3_600_000 };

interface DnsOptions {
  readonly resolver: readonly Address[];
  readonly parent?: Address;
  readonly json?: boolean;
}

export function register(program: Command): void {
  const doctor = program
    .command("doctor")
    .description(
      "measure control store, disks, clocks and links from this host, and recommend a lease profile",
    )
    .argument("[file]", 'topology file, or "-" for standard input', defaultFile)
    .option(
      "--region <name>",
      'region of this host (default: the one that "holdfast init" or "join" set it up for, or whose addresses it has)',
    )
    .addOption(secretsDir("directory with etcd's certificates and user"))
    .addOption(
      new Option(
        "--for <span>",
        "how long to measure, 3s to 1h. A longer run detects rarer etcd elections, and measures clock drift more precisely",
      )
        .argParser(parseSpanWithin(spanMs.min, spanMs.max))
        .default(10_000, "10s"),
    )
    .addOption(
      new Option(
        "--etcd-election <span>",
        "the --election-timeout of the etcd members, which etcd does not report",
      )
        .argParser(parseSpan)
        .default(1000, "1s, as in etcd"),
    )
    .option("--json", "print all results as JSON, with the figures behind each judgement")
    .action(run);
  doctor
    .command("dns")
    .description(
      "check which DNS servers respond for the topology's domains (edges, secondaries, delegation, resolvers), and what edges would change at DNS providers",
    )
    .argument("[file]", 'topology file, or "-" for standard input', defaultFile)
    .addOption(
      new Option(
        "--resolver <address>",
        "a resolver whose responses are checked, such as 9.9.9.9 or 10.0.0.2:5353; may be repeated",
      )
        .argParser(addAddress)
        .default([], "none"),
    )
    .option(
      "--parent <address>",
      "a DNS server of the parent zone, whose delegation is checked (default: one that a resolver finds)",
      parseServer,
    )
    .option("--json", "print all lines as JSON, with the numbers that they were judged by")
    .action(runDns);
}

async function runDns(file: string, own: DnsOptions, command: Command): Promise<void> {
  // The parent command consumes the options that both commands have.
  const options: DnsOptions = { ...own, ...command.optsWithGlobals() };
  const loaded = runningTopology(file, options);
  const { topology } = loaded;
  if (!topology.dnsZones) return reportError(`${loaded.file} has no DnsZone`, exit.invalid);
  const lines = await dnsLines({ topology, resolvers: options.resolver, parent: options.parent ?? null });
  printReport(loaded.file, topology, lines, options.json ?? false);
}

function parseServer(text: string): Address {
  const whole = parseAddress(text) ?? parseAddress(text.includes(":") ? `[${text}]:53` : `${text}:53`);
  if (whole === null) throw new InvalidArgumentError("must be an address, such as 9.9.9.9 or 10.0.0.2:5353");
  return whole;
}

function addAddress(text: string, before: readonly Address[]): readonly Address[] {
  return [...before, parseServer(text)];
}

async function run(file: string, options: Options): Promise<void> {
  const loaded = runningTopology(file, options);
  const { topology } = loaded;
  const { region } = options;
  const here = region === undefined ? await localRegions(topology, options.secretsDir) : new Set([region]);
  const known = topology.regions.flatMap((one) => (one.hosts ?? [one]).map(({ name }) => name));
  if (region !== undefined && !known.includes(region))
    return reportError(`no region ${region}; known regions: ${known.join(", ")}`, exit.invalid);
  if (!options.json) process.stderr.write(`measuring for ${options.for / 1000} s\n`);
  const id = makeId();
  const loop = watchLoop(topology);
  const [store, agents] = await Promise.all([
    storeLines({
      topology,
      secretsDir: options.secretsDir,
      id,
      forMs: options.for,
      electionMs: options.etcdElection,
    }),
    Promise.all(hostsOf(topology).map((one) => agentLines(topology, one, options.for))),
    pause(options.for),
  ]);
  const host = loop();
  // fsync and the programs' version checks block this process, so they run last.
  const disks = await diskLines(topology, here, id);
  const lines = [
    ...store,
    ...agents.flat(),
    ...(await nameLines(topology)),
    ...(await versionLines(topology, options.secretsDir)),
    ...(await certificateLines(topology)),
    ...revocationLines(options.secretsDir, Date.now()),
    host,
    ...disks,
    ...(await backupLines(topology, here, Date.now())),
    ...(await featureLines(topology, here)),
  ];
  printReport(loaded.file, topology, lines, options.json ?? false);
}

function printReport(file: string, topology: Topology, lines: readonly Diagnostic[], isJson: boolean): void {
  const { fit } = severityNames[worstOf(lines)];
  if (isJson) printJson({ file, profile: topology.profile.name, fit, lines: lines.map(doctorJson) });
  else process.stdout.write(`${measurementTable(lines, paintFor(process.stdout))}\n`);
  const silent = lines.some(({ code }) => code === "store-unreachable");
  exitWith(silent ? exit.unreachable : fit === "problem" ? exit.objectivesNotMet : exit.ok);
}
