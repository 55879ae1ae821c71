/** `holdfast upgrade`: show which version runs where, and which host to upgrade next. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Command, InvalidArgumentError } from "commander";
import { hostViews } from "../../core/model/status.ts";
import { firstVersion, isOlder, newest, previousRelease, version } from "../../core/model/version.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { progress } from "../output/print.ts";
import { registerPostgres } from "../upgrade/postgres.ts";
import { planUpgrade, type UpgradePlan, type UpgradeRow } from "../upgrade/upgrade-plan.ts";

interface Options extends ConnectOptions {
  readonly to?: string;
  readonly wait?: boolean;
}

export function register(program: Command): void {
  const upgrade = agentCommand(program, "upgrade")
    .description("show which version runs where, and which host to upgrade next; changes nothing")
    .option(
      "--to <version>",
      "version to bring all regions to (default: the newest that is known)",
      parseVersion,
    )
    .option("--wait", "wait until the next host may be upgraded")
    .option("--json", "print the plan as JSON")
    .action(async (options: Options) => {
      const connection = connect(options);
      let plan = await fetchPlan(connection, options);
      const skipping = plan.regions.find(
        ({ agent, isSilent }) => !isSilent && agent && isOlder(agent, previousRelease),
      );
      if (skipping && !isOlder(plan.to, version))
        return reportError(
          `${skipping.region} runs ${skipping.agent}, and a rolling upgrade to ${plan.to} starts from ${previousRelease}: upgrade to that release first, or stop Holdfast on every host, upgrade them all, and start them again`,
          exit.refused,
        );
      const showProgress = progress();
      while (options.wait && plan.waitsFor.length > 0) {
        showProgress(`waiting: without ${plan.next} ${plan.waitsFor.join("; ")}`);
        await sleep(1000);
        plan = await fetchPlan(connection, options);
      }
      process.stdout.write(options.json ? `${JSON.stringify(plan, null, 2)}\n` : `${render(plan)}\n`);
      if (plan.waitsFor.length > 0)
        reportError(`do not upgrade ${plan.next} now: without it ${plan.waitsFor.join("; ")}`, exit.refused);
    });
  registerPostgres(upgrade);
}

function parseVersion(text: string): string {
  if (/^\d+\.\d+\.\d+(-[\w.]+)?$/.test(text)) return text;
  throw new InvalidArgumentError(`must be a version, such as ${version}`);
}

async function fetchPlan(connection: Connection, { to }: Options): Promise<UpgradePlan> {
  const responses = await connection.askEach((client) => client.status());
  const view = await connection.ask((client) => client.status());
  const known = responses.flatMap(({ answer }) => [
    answer?.version ?? firstVersion,
    ...hostViews(answer ?? { regions: [] }).flatMap((region) => [
      region.version ?? firstVersion,
      ...Object.values(region.beside ?? {}),
    ]),
  ]);
  return planUpgrade(view, responses, to ?? newest([version, ...known]));
}

function render({ to, regions, next, lacks, waitsFor }: UpgradePlan): string {
  const rows = regions.map((row) => `  ${row.region.padEnd(14)} ${formatRow(row, to)}`);
  if (next === null) return [...rows, "", `every region is on ${to}`].join("\n");
  const row = regions.find(({ region }) => region === next);
  const steps = waitsFor.length > 0 || !row ? [] : stepsFor(row, to);
  const note = lacks.length > 0 ? [`meanwhile ${lacks.join("; ")}`] : [];
  return [
    ...rows,
    "",
    `next: ${next}, to ${to}`,
    ...note,
    ...steps.map((step, at) => `  ${at + 1}. ${step}`),
  ].join("\n");
}

function formatRow({ agent, beside, state, leads, isSilent }: UpgradeRow, to: string): string {
  const others = Object.entries(beside).filter(([, of]) => of !== agent);
  const which =
    agent === null
      ? "version unknown, its agent has never reported"
      : [agent, ...others.map(([name, of]) => `${name} ${of}`)].join(", ");
  const role = leads.length > 0 ? `; primary of ${leads.join(", ")}` : "";
  return `${state === "upgraded" ? "✓" : "·"} ${which}${state === "half" ? ` (not all on ${to})` : ""}${role}${isSilent ? "; its agent is silent" : ""}`;
}

function stepsFor({ region, scope = region, isSilent }: UpgradeRow, to: string): readonly string[] {
  const install = `on its host: install ${to} and run "holdfast server units --install && systemctl daemon-reload", then restart holdfast-fencer, holdfast-edge and holdfast-agent`;
  const again = "holdfast upgrade --wait";
  if (isSilent) return [install, again];
  return [
    `holdfast maintenance ${scope} --begin --reason 'upgrade to ${to}'`,
    install,
    `holdfast maintenance ${scope} --end`,
    again,
  ];
}
