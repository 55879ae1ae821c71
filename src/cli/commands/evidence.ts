/**
 * `holdfast evidence`: one directory for auditors, signed, that opens and can be checked without Holdfast.
 */

import { createPublicKey, verify } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { parseAuditEntry, verifyAuditCopies } from "../../core/auth/chain.ts";
import type { AuditEntry } from "../../core/model/access/audit.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { evidenceOf, incompleteBefore } from "../../core/review/evidence.ts";
import { userName } from "../../host/accounts.ts";
import { digest } from "../../host/digest.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";

interface Options extends ConnectOptions {
  readonly from?: string;
  readonly to?: string;
  readonly check?: boolean;
}

const sums = "SHA256SUMS";
const signature = `${sums}.sig`;
const dayMs = 86_400_000;

export function register(program: Command): void {
  agentCommand(program, "evidence")
    .description("export drills and incidents into one signed directory for auditors")
    .argument("<dir>", "new or empty directory; with --check: one that was written before")
    .option("--from <day>", "first day, such as 2026-01-01; default: 13 months ago")
    .option("--to <day>", "last day, such as 2026-12-31; default: today")
    .option("--check", "check whether the directory was modified; asks no agent")
    .action(run);
}

async function run(directory: string, options: Options): Promise<void> {
  if (options.check) return check(directory);
  const today = new Date().toISOString().slice(0, 10);
  const { to = today, from = new Date(Date.now() - 396 * dayMs).toISOString().slice(0, 10) } = options;
  const wrong = [from, to].find((day) => new Date(Date.parse(day) || 0).toISOString().slice(0, 10) !== day);
  if (wrong !== undefined) return reportError(`${wrong} is not a date such as 2026-12-31`, exit.usage);
  if (to < from) return reportError(`--to ${to} is before --from ${from}`, exit.usage);
  try {
    mkdirSync(directory, { recursive: true });
    if (readdirSync(directory).length > 0)
      return reportError(`${directory} is not empty: name a new directory`, exit.invalid);
  } catch (error) {
    return reportError(`cannot use ${directory}: ${(error as Error).message}`, exit.invalid);
  }
  const connection = connect(options);
  const period = { from: Date.parse(from), until: Date.parse(to) + dayMs };
  const { lines, entries, oldest } = await auditSince(connection, period.from);
  const end = entries.at(-1);
  if (end === undefined)
    return reportError(`the audit log has no entry since ${from}: nothing was saved`, exit.refused);
  const { topology } = await connection.ask((client) => client.status());
  const items = evidenceOf(entries, period);
  const { evidencePage } = await import("../output/evidence-page.ts");
  const beganAt = incompleteBefore(oldest ?? end, period.from);
  const gap = beganAt === undefined ? undefined : { incompleteBefore: new Date(beganAt).toISOString() };
  if (gap)
    process.stderr.write(
      `warning: the audit log has dropped its entries before ${gap.incompleteBefore}, so earlier records are missing\n`,
    );
  const evidence = { topology, from, to, ...gap, madeAt: new Date().toISOString(), items };
  const files = {
    "audit.jsonl": `${lines.join("\n")}\n`,
    "evidence.json": `${JSON.stringify(evidence, null, 2)}\n`,
    "index.html": evidencePage(evidence),
  };
  const text = Object.entries(files)
    .map(([name, content]) => `${digest(content)}  ${name}\n`)
    .join("");
  const signed = await connection.ask((client) =>
    client.signEvidence({ sums: text, n: end.n, hash: end.hash, by: userName() }),
  );
  for (const [name, content] of Object.entries(files)) writeOutputFile(join(directory, name), content);
  writeOutputFile(join(directory, sums), text);
  writeOutputFile(join(directory, signature), Buffer.from(signed.signature, "base64"));
  writeOutputFile(join(directory, "key.pem"), signed.publicKey);
  process.stdout.write(
    `${items.length} records from ${from} to ${to}: open ${join(directory, "index.html")}, check with "holdfast security evidence --check ${shellWord(directory)}"\n`,
  );
}

/** Later entries too: a finding is often closed after the period. */
async function auditSince(connection: Connection, from: number) {
  const lines: string[] = [];
  const entries: AuditEntry[] = [];
  let oldest: AuditEntry | null = null;
  for (let after = 0; ;) {
    const { lines: page } = await connection.ask((client) => client.audit(after));
    for (const line of page) {
      const entry = parseAuditEntry(line);
      if (entry) after = entry.n;
      oldest ??= entry;
      if (entries.length === 0 && (entry === null || entry.at < from)) continue;
      lines.push(line);
      if (entry) entries.push(entry);
    }
    if (page.every((line) => parseAuditEntry(line) === null)) return { lines, entries, oldest };
  }
}

function check(directory: string): void {
  const file = (name: string) => readFileSync(join(directory, name));
  let text: Buffer;
  try {
    text = file(sums);
  } catch (error) {
    return reportError(`${directory} has no evidence: ${(error as Error).message}`, exit.invalid);
  }
  const defects: string[] = [];
  try {
    const key = createPublicKey(file("key.pem"));
    // The key parser ignores some modifications.
    if (key.export({ type: "spki", format: "pem" }) !== file("key.pem").toString())
      defects.push("key.pem was changed");
    if (!verify(null, text, key, file(signature))) defects.push(`${sums} does not match its signature`);
    for (const line of text.toString().split("\n").filter(Boolean)) {
      const [sum, name = ""] = line.split("  ");
      if (digest(file(name)) !== sum) defects.push(`${name} was changed`);
    }
    const lines = file("audit.jsonl").toString().split("\n").filter(Boolean);
    defects.push(
      ...verifyAuditCopies([{ region: "audit.jsonl", lines }], digest).map(
        ({ because }) => `audit.jsonl: ${because}`,
      ),
    );
    const id = digest(key.export({ type: "spki", format: "der" })).slice(0, 16);
    if (defects.length === 0)
      return void process.stdout.write(
        `${directory} is unchanged since it was signed by key ${id}. The key is yours if key.pem is the same as holdfast.pub of your hosts\n`,
      );
  } catch (error) {
    const { path, message } = error as NodeJS.ErrnoException;
    defects.push(path === undefined ? `key.pem has no key: ${message}` : message);
  }
  reportError(`${directory} is damaged: ${defects.join("; ")}`, exit.damaged);
}
