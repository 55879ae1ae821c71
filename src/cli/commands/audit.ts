/** `holdfast audit`: show what users and agents did, and whether the audit log was altered. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { type Copy, findLaggingCopies, parseAuditEntry, verifyAuditCopies } from "../../core/auth/chain.ts";
import type { AuditEntry } from "../../core/model/access/audit.ts";
import { terminalText } from "../../core/model/primitives/terminal-text.ts";
import { digest } from "../../host/digest.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith } from "../exit.ts";
import { parseSpan } from "../input/span.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { printJson } from "../output/print.ts";
import { parseEpoch } from "../request.ts";

interface ListOptions extends ConnectOptions {
  readonly last: number;
  readonly since?: number;
  readonly who?: string;
  readonly act?: string;
  readonly on?: string;
}

export function register(program: Command): void {
  const audit = program.command("audit").description("the audit log of users and agents, and its integrity");
  agentCommand(audit, "list")
    .description("list what users did, and what agents did by themselves; the newest last")
    .option("--last <n>", "maximum number of entries", parseEpoch, 50)
    .option("--since <span>", "only the last hours or days, such as 24h", parseSpan)
    .option("--who <text>", "only entries whose user name contains this text")
    .option("--act <text>", "only actions that contain this, such as failover")
    .option("--on <name>", "only about this data store, service or region")
    .option("--json", "print the entries as JSON, one per line")
    .action(async (options: ListOptions) => {
      const connection = connect(options);
      const paint = paintFor(process.stdout);
      const found = await newest(connection, options);
      for (const { line, entry } of found)
        process.stdout.write(`${options.json ? line : formatEntry(entry, paint)}\n`);
      if (found.length === 0) process.stderr.write("no such entries\n");
    });

  agentCommand(audit, "verify")
    .description("compare the audit logs of all regions, and report modified, missing or truncated entries")
    .option("--json", "print what was found as JSON")
    .action(verify);
}

interface Found {
  readonly line: string;
  readonly entry: AuditEntry;
}

/** Reads the log backwards until it has enough entries. */
async function newest(connection: Connection, options: ListOptions): Promise<readonly Found[]> {
  const { last, since, who = "", act = "", on } = options;
  const from = since === undefined ? 0 : Date.now() - since;
  const found: Found[] = [];
  let after: number | null = null;
  while (found.length < last) {
    const { lines } = await connection.ask((client) => client.audit(after));
    const page = lines.flatMap((line) => {
      const entry = parseAuditEntry(line);
      return entry && (after === null || entry.n <= after + pageMax) ? [{ line, entry }] : [];
    });
    const fits = page.filter(
      ({ entry }) =>
        from <= entry.at &&
        `${entry.who} ${entry.evidence.says ?? ""}`.includes(who) &&
        entry.act.includes(act) &&
        (on === undefined || entry.on === on),
    );
    found.unshift(...fits);
    const first = page[0]?.entry;
    if (!first || first.n <= 1 || first.at < from || after === 0) break;
    after = Math.max(0, first.n - 1 - pageMax);
  }
  return found.slice(-last);
}

const pageMax = 1000;

const orders = new Set([
  "switchover",
  "failback",
  "approve",
  "allow-data-loss",
  "reseed",
  "restart",
  "restore",
]);

function formatEntry(
  { at, who, how, act, on, outcome, why, epoch, evidence }: AuditEntry,
  paint: Paint,
): string {
  const { says, confirmedBy, because, incident, request } = evidence;
  const name = says === undefined ? who : `${says} (${who})`;
  const colour = outcome === "done" ? "green" : outcome === "refused" ? "red" : "yellow";
  // The primary's agent may still refuse such an order, and logs its decision separately.
  const word =
    outcome === "done" && how !== "rule" && orders.has(act.split(" ")[0] ?? "") ? "ordered" : outcome;
  const more = [
    ...(confirmedBy === undefined ? [] : [`confirmed by ${confirmedBy}`]),
    ...(epoch > 0 ? [`epoch ${epoch}`] : []),
    ...(incident === undefined ? [] : [`incident ${incident}`]),
    ...(request === undefined ? [] : [`request ${request}`]),
  ];
  const reasons = [why, because].filter((one) => one).join("; ");
  const what = `${act}${on ? ` (${on})` : ""}${more.length > 0 ? `, ${more.join(", ")}` : ""}${reasons ? `: ${reasons}` : ""}`;
  // A reason is user input, and must not be able to look like a separate entry.
  return `${new Date(at).toISOString()}  ${paint(colour, word.padEnd(7))} ${paint("bold", terminalText(name))}: ${terminalText(what)}`;
}

/** Regions write at different times, so a missing entry may still be in transit. */
const attemptsMax = 5;
const againAfterMs = 1000;

async function verify(options: ConnectOptions): Promise<void> {
  const connection = connect(options);
  let found = await compare(connection);
  for (let attempt = 1; attempt < attemptsMax && found.isUneven; attempt++) {
    await sleep(againAfterMs);
    found = await compare(connection);
  }
  const { copies, silent, flaws, late } = found;
  const counts = copies.map(({ region, lines }) => ({ region, entries: lines.length }));
  if (options.json) printJson({ copies: counts, flaws, late, silent: silent.map(({ region }) => region) });
  else {
    const paint = paintFor(process.stdout);
    for (const { region, entries } of counts) {
      const own = flaws.filter((defect) => defect.region === region);
      const lagging = late.find((one) => one.region === region);
      process.stdout.write(
        own.length > 0
          ? own.map(({ because }) => `${paint("red", "✗")} ${region}: ${because}\n`).join("")
          : lagging
            ? `${paint("yellow", "?")} ${region}: ${entries} entries, unchanged, but it ${lagging.because}: is its agent cut off?\n`
            : `${paint("green", "✓")} ${region}: ${entries} entries, intact\n`,
      );
    }
    for (const { region, because } of silent)
      process.stdout.write(`${paint("yellow", "?")} ${region}: ${because}\n`);
  }
  const isComplete = silent.length === 0 && late.length === 0;
  exitWith(flaws.length > 0 ? exit.damaged : isComplete ? exit.ok : exit.unreachable);
}

async function compare(connection: Connection) {
  const responses = await connection.askEach(async (client) => {
    const lines: string[] = [];
    let written: number | undefined;
    for (let after = 0; ;) {
      const { lines: page, end } = await client.audit(after);
      written ??= end;
      lines.push(...page);
      const last = page.findLast((line) => parseAuditEntry(line) !== null);
      if (page.length < pageMax || last === undefined) return { lines, end: written };
      after = parseAuditEntry(last)?.n ?? after;
    }
  });
  const copies = responses.flatMap(({ region, answer }): Copy[] => (answer ? [{ region, ...answer }] : []));
  const defects = verifyAuditCopies(copies, digest);
  const late = findLaggingCopies(copies);
  const isUneven = late.length > 0 || defects.some(({ kind }) => kind === "cut");
  return {
    copies,
    silent: responses.filter(({ answer }) => answer === null),
    flaws: defects,
    late,
    isUneven,
  };
}
