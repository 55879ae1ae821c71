/** `holdfast practice`: an outage in a demo or in the simulator, for an operator to diagnose and resolve. */

import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import type { Command } from "commander";
import { AgentClient } from "../../adapters/client.ts";
import { parseAuditEntry } from "../../core/auth/chain.ts";
import { version } from "../../core/model/version.ts";
import { userName } from "../../host/accounts.ts";
import { writeOutputFile } from "../../host/files/atomic-file.ts";
import { type Demo, startDemo } from "../../lab/demo.ts";
import { runningDemoOf } from "../../lab/net/state-file.ts";
import { type PracticeDns, startDnsServer } from "../../lab/practice/dns-server.ts";
import { contacts, outages } from "../../lab/practice/outages.ts";
import { type PracticeEvent, practiceReport, practiceReview, practise } from "../../lab/practice/practice.ts";
import { demoStateFile } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { beginSession } from "../lab/session.ts";
import type { TabletopOptions } from "../tabletop/command.ts";

export function register(program: Command): void {
  program
    .command("practice")
    .description("practise an outage in a demo, or as a tabletop exercise on your own topology")
    .argument("[outage]", "1, 2 or 3 in the demo, or a name with --topology; default: a random one")
    .option("--topology <file>", "play a tabletop exercise on this topology, in the simulator")
    .option("--data-store <name>", "with --topology: the data store to simulate; default: the first")
    .option("--seed <number>", "with --topology: repeat an earlier exercise")
    .option("--json <file>", 'write the result as JSON, for "holdfast test drill record"')
    .action(async (outage: string | undefined, options: Partial<TabletopOptions>) => {
      const { topology, dataStore, seed } = options;
      if (topology !== undefined)
        return (await import("../tabletop/command.ts")).runTabletop(outage, { ...options, topology });
      if (dataStore !== undefined || seed !== undefined)
        return reportError("--data-store and --seed need --topology", exit.usage);
      return run(outage, options);
    });
}

async function run(number: string | undefined, options: { readonly json?: string }): Promise<void> {
  const outage =
    outages[number === undefined ? Math.floor(Math.random() * outages.length) : Number(number) - 1];
  if (!outage)
    return reportError(
      `the demo has the outages 1 to ${outages.length}, and "${number}" is none of them: named outages need --topology`,
      exit.usage,
    );
  if (runningDemoOf(demoStateFile) !== null)
    return reportError(
      "a demo runs in this directory already: stop it, or practise in another one",
      exit.refused,
    );
  const { stop } = beginSession();
  const lines = createInterface({ input: process.stdin });
  const report = (text: string) =>
    void process.stdout.write(`${new Date().toISOString().slice(11, 19)}  ${text}\n`);
  let demo: Demo | null = null;
  let names: PracticeDns | null = null;
  try {
    report("three regions of a shop are being started; this takes half a minute");
    demo = await startDemo({
      profile: "balanced",
      mode: "approve",
      witness: false,
      store: "embedded",
      rtoMs: 10_000,
      rpoMs: 0,
      folder: null,
      stateFile: resolve(demoStateFile),
      withLoad: false,
      version,
      signal: stop.signal,
      withNames: true,
      rates: { orders: 0, reads: 0 },
      reportProgress: () => undefined,
      startResolver: async (_, layout) => {
        names = await startDnsServer(layout);
        return names;
      },
    });
    if (names === null) throw new Error("the demo's DNS server has not started");
    const { layout } = demo.world;
    const token = readFileSync(resolve(layout.secretsDir, "token"), "utf8").trim();
    const agents = layout.regions.map(({ host, ports }) => ({ host, port: ports.agent })).reverse();
    const [{ host, port } = { host: "", port: 0 }] = agents;
    process.stdout.write(
      [
        "",
        "You are on call for a shop in three regions. A failover waits for your approval.",
        `  console        http://${host}:${port}/console/#/now&token=${encodeURIComponent(token)}`,
        "  command line   in this directory, in another terminal: holdfast status",
        `  names          customers ask 127.0.0.1:${layout.names?.resolverPort} for ${layout.names?.domain}`,
        ...contacts.map((who, index) => `  ${index + 1} and Enter    call ${who}`),
        "  Ctrl-C         give up, and show the cause",
        "",
        "",
      ].join("\n"),
    );
    const done = await practise({
      demo,
      names,
      outage,
      reportProgress: report,
      signal: stop.signal,
      onCall: (call) =>
        void lines.on("line", (line) => {
          const who = Number(line.trim()) - 1;
          if (contacts[who] !== undefined) call(who);
        }),
      orders: (since) => ordersSince(agents, token, since),
    });
    process.stdout.write(practiceReview(outage, done));
    if (options.json)
      writeOutputFile(options.json, `${JSON.stringify(practiceReport(outage, done, userName()), null, 2)}\n`);
    if (done.servedAfterMs === null) exitWith(exit.interrupted);
  } catch (error) {
    if (stop.signal.aborted) exitWith(exit.interrupted);
    else reportError(`the practice ended: ${(error as Error).message}`, exit.failed);
  } finally {
    lines.close();
    await demo?.close();
    setTimeout(() => process.exit(), 250).unref();
  }
}

/**
 * What operators did in the console or on the command line, from the audit log of the first agent that
 * responds.
 */
async function ordersSince(
  agents: readonly { readonly host: string; readonly port: number }[],
  token: string,
  since: number,
): Promise<readonly PracticeEvent[]> {
  for (const address of agents) {
    const client = new AgentClient({ address, token, timeoutMs: 2000 });
    const found = await client.audit(null).catch(() => null);
    await client.close();
    if (found === null) continue;
    return found.lines.flatMap((line) => {
      const entry = parseAuditEntry(line);
      if (entry === null || entry.how === "rule" || entry.at < since) return [];
      const { at, act, on, why } = entry;
      return [{ at, text: `you requested: ${[act, on].join(" ").trim()}${why && `, ${why}`}` }];
    });
  }
  return [];
}
