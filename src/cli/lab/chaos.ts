/** `holdfast lab chaos`: rounds of random faults in one lab. */

import { resolve } from "node:path";
import type { Layout } from "../../core/config/starter.ts";
import { seededRandom } from "../../core/model/primitives/random.ts";
import { linksWithRoundTrip } from "../../lab/net/hub.ts";
import { exemptionChecks } from "../../lab/scenarios/availability.ts";
import { drawRound, faultsAtPrimary, withPowerFaults, withRewindTime } from "../../lab/scenarios/chaos.ts";
import { type InstallationOptions, type LabTopology, topologyOfLayout } from "../../lab/scenarios/lab.ts";
import { slowDown, withPreparationTime } from "../../lab/scenarios/large-database.ts";
import { lossesOf } from "../../lab/scenarios/layout-faults.ts";
import type { ScenarioOptions } from "../../lab/scenarios/play.ts";
import { whyNoDisks } from "../../lab/scenarios/requirements.ts";
import type { Scenario } from "../../lab/scenarios/scenario.ts";
import type { Verdict } from "../../lab/scenarios/verdict.ts";
import { alignColumns, type Played, tableOf } from "../../lab/scenarios/verdict-text.ts";
import { describeResources, largestWalBytes } from "../../lab/soak/resources.ts";
import { Soak, type SoakReport } from "../../lab/soak/soak.ts";
import { exit, exitWith, fail, reportError } from "../exit.ts";
import { enterOwnNamespaces, inLab, plain, requireLabTools } from "./in-lab.ts";
import { codeOf, keepLogs, runAndSaveLogs, writeJson } from "./run-scenario.ts";
import { interrupted, scheduleExit } from "./session.ts";

interface ChaosOptions {
  readonly for?: number;
  readonly seed?: number;
  readonly profile: Scenario["topology"]["profile"];
  readonly installed?: boolean;
  readonly distance?: number;
  readonly drivers?: readonly string[];
  readonly rpo?: number;
  readonly zones?: boolean;
  readonly layout?: Layout;
  readonly sessionContinuity?: boolean;
  readonly power?: boolean;
  readonly large?: boolean;
  readonly atPrimary?: string;
  readonly json?: string;
  readonly logs?: string;
}

const asInstalled: InstallationOptions = { withDefaults: true, withZones: true, edgeProcesses: 2 };

const powerParts = { withClocks: true, disks: { of: "regions", canBeSlow: false, sizeMb: 8192 } } as const;

export async function chaos(options: ChaosOptions): Promise<void> {
  if (options.drivers && !options.installed) fail("--drivers needs --installed", exit.usage);
  if (options.zones && !options.rpo) fail("--zones needs --rpo, such as --rpo 2s", exit.usage);
  const { layout } = options;
  if (layout === "synchronous" && options.rpo)
    fail(
      "--rpo needs --layout zones or two-regions: the layout synchronous loses no acknowledged write",
      exit.usage,
    );
  if (options.sessionContinuity && layout !== "synchronous")
    fail("--session-continuity needs --layout synchronous; without a layout it is on already", exit.usage);
  const [, part = 0, parts = 0] = /^(\d+)\/(\d+)$/.exec(options.atPrimary ?? "1/1")?.map(Number) ?? [];
  if (part < 1 || parts < part)
    fail("--at-primary takes a part, such as 2/3, or 1/1 for all faults", exit.usage);
  requireLabTools();
  const noDisks = options.power ? whyNoDisks() : null;
  if (noDisks !== null) fail(`--power cannot run here: ${noDisks}`, exit.unreachable);
  enterOwnNamespaces();
  const { for: forMs = 600_000, seed = 1, rpo = 0, drivers = ["pg-simple", "pg-extended"] } = options;
  const chance = seededRandom(seed, "faults");
  const due = options.atPrimary
    ? [...(layout ? lossesOf(layout) : []), ...faultsAtPrimary(seededRandom(seed, "primary"), part, parts)]
    : [];
  const sizeChance = seededRandom(seed, "size");
  const powerChance = seededRandom(seed, "power");
  const installed = options.installed ? asInstalled : undefined;
  const topology: LabTopology = {
    ...plain,
    profile: options.profile,
    ...(rpo > 0 && { replication: "asynchronous", rpo }),
    ...(options.zones && { replication: "zones", witness: true }),
    ...(installed && { witness: true, archive: true }),
    ...(layout && topologyOfLayout(layout, rpo || undefined)),
    ...(options.sessionContinuity && { sessionContinuity: true }),
  };
  const isSynchronous = topology.replication === "synchronous";
  const links = linksWithRoundTrip(options.distance ?? 0);
  const results: Played[] = [];
  const faults: string[] = [];
  let report: SoakReport | undefined;
  let isLastRoundOver = false;
  const because = await inLab(
    { topology, links, faults: [], installed, ...(options.power && powerParts) },
    async (lab, signal, reportProgress) => {
      using soak = installed && (await Soak.start({ lab, reportProgress, signal, drivers, isSynchronous }));
      const onOrders: ScenarioOptions["onOrders"] = (histories, stored) =>
        soak?.orders.add(histories, stored);
      const save = () => {
        report = soak?.report();
        if (options.json) writeJson(resolve(options.json), results, report);
      };
      let hasPassed = false;
      try {
        await soak?.betweenRounds();
        for (const until = Date.now() + forMs; Date.now() < until || 0 < due.length;) {
          const drawn = drawRound(
            chance,
            results.length + 1,
            topology,
            links,
            options.installed,
            due.shift(),
          );
          const scenario = withRewindTime(
            options.power ? withPowerFaults(drawn, powerChance) : drawn,
            largestWalBytes(lab),
          );
          reportProgress(`--- ${scenario.name}: ${scenario.about}`);
          const verdict = await runAndSaveLogs(options.logs, {
            lab,
            scenario: options.large ? withPreparationTime(scenario) : scenario,
            reportProgress,
            signal,
            onOrders,
            isRandom: true,
            ...(options.large && { accompany: () => slowDown(lab, sizeChance, reportProgress) }),
          });
          faults.push(...scenario.faults.map(({ fault }) => fault));
          results.push({ name: `${scenario.name} ${scenario.about}`, verdict, because: null });
          await soak?.betweenRounds();
          save();
        }
        isLastRoundOver = true;
        await soak?.finish();
        hasPassed = !hasFailedCheck(soak?.report());
      } finally {
        if (soak) save();
        if (soak && !hasPassed && !signal.aborted) keepLogs(lab, "end", options.logs);
      }
    },
  );
  if (because !== null && because !== interrupted) {
    const step = isLastRoundOver ? "final checks" : `round ${results.length + 1}`;
    results.push({ name: step.replace(" ", "-"), verdict: null, because });
    if (options.json) writeJson(resolve(options.json), results, report);
    reportError(`${step} of seed ${seed} could not run: ${because}`, exit.failed);
  }
  process.stdout.write(tableOf(results));
  if (report) process.stdout.write(describeSoak(report));
  const exemptions = exemptionChecks(results.flatMap(({ verdict }) => verdict ?? []));
  for (const { met, label, measured, atMost } of exemptions)
    process.stdout.write(`${met ? "✓" : "✗"} ${label}: ${measured}, of at most ${atMost}\n`);
  process.stdout.write(`${describeChaos(results, faults)}\n`);
  const hasFailed = hasFailedCheck(report) || exemptions.some(({ met }) => !met);
  const code = because === interrupted ? exit.interrupted : codeOf(results);
  exitWith(code === exit.ok && hasFailed ? exit.objectivesNotMet : code);
  scheduleExit();
}

function hasFailedCheck(report: SoakReport | undefined): boolean {
  return report?.checks.some(({ met }) => !met) ?? false;
}

function describeSoak({ resources, drivers, checks }: SoakReport): string {
  const outcomes = Object.entries(drivers).map(([name, counts]) => [
    name,
    Object.entries(counts)
      .map(([outcome, count]) => `${outcome}: ${count}`)
      .join(", "),
  ]);
  return [
    "",
    describeResources(resources),
    alignColumns([["driver", "transactions by outcome"], ...outcomes]),
    alignColumns(checks.map(({ met, label, measured }) => [met ? "✓" : "✗", label, String(measured)])),
    "",
  ].join("\n");
}

function describeChaos(results: readonly Played[], faults: readonly string[]): string {
  const verdicts = results.flatMap(({ verdict }) => verdict ?? []);
  const sum = (of: (verdict: Verdict) => number) => verdicts.reduce((all, verdict) => all + of(verdict), 0);
  const kinds = [...Map.groupBy(faults, (kind) => kind)].map(([kind, some]) => `${some.length} ${kind}`);
  return [
    `${verdicts.length} ${verdicts.length === 1 ? "round" : "rounds"}, ${verdicts.filter(({ met }) => met).length} passed; ${faults.length} faults: ${kinds.join(", ")}`,
    `${sum(({ figures }) => figures.epoch.after - figures.epoch.before)} changes of primary; ${sum(({ figures }) => figures.acknowledged.outside + figures.acknowledged.inside)} orders acknowledged; ${sum(({ figures }) => figures.history?.ok ?? 0)} statements in the checked histories, ${sum(({ figures }) => figures.history?.moved ?? 0)} sessions moved; ${sum(({ figures }) => figures.safeFailed)} idempotent requests failed`,
  ].join("\n");
}
