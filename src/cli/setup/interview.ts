/** The questions of `holdfast init`, for what no option has answered. */

import { hostname } from "node:os";
import { createInterface } from "node:readline/promises";
import { InvalidArgumentError } from "commander";
import { ownAddresses } from "../../agent/process/addresses.ts";
import {
  defaultReadOnlyMaxAge,
  defaultRpo,
  type Layout,
  layouts,
  type StarterArchive,
  type StarterPager,
  type StarterRegion,
} from "../../core/config/starter.ts";
import type { PolicyMode } from "../../core/model/topology.ts";
import { forLineEditor } from "../../host/terminal.ts";
import { parseArchive, parsePager, placements } from "./offers.ts";
import { parseHost, parseMaxAge, parseName, parseRpo, parseService, parseZones } from "./questions.ts";

/** The options that shape the topology. An absent one has its default. */
export interface Choices {
  readonly name?: string | undefined;
  readonly postgres?: boolean | undefined;
  readonly layout?: Layout | undefined;
  readonly region?: readonly StarterRegion[] | undefined;
  readonly witness?: readonly StarterRegion[] | undefined;
  readonly rpo?: string | undefined;
  readonly mode?: PolicyMode | undefined;
  /** The service's port, or null if there is no service. */
  readonly service?: number | null | undefined;
  readonly balance?: string | undefined;
  /** A duration, or `none`. */
  readonly readOnlyFallback?: string | undefined;
  readonly sessionContinuity?: boolean | undefined;
  readonly archive?: StarterArchive | undefined;
  readonly pager?: StarterPager | undefined;
  readonly etcd?: readonly string[] | undefined;
}

export interface Dialog {
  /** Shows a prompt, and resolves with the line that was typed. */
  read(prompt: string): Promise<string>;
  write(text: string): void;
}

/** Returns null if the operator cancels the questions with Ctrl-C or Ctrl-D. */
export async function interview(given: Choices): Promise<Choices | null> {
  const terminal = createInterface({ input: process.stdin, output: forLineEditor(process.stderr) });
  const gone = new AbortController();
  terminal.on("close", () => gone.abort());
  try {
    return await askChoices(given, {
      read: (prompt) => terminal.question(prompt, { signal: gone.signal }),
      write: (text) => void process.stderr.write(text),
    });
  } catch (error) {
    if (gone.signal.aborted) return null;
    throw error;
  } finally {
    terminal.close();
  }
}

const layoutMenu = `
Layouts (docs/guide/choose-a-layout.md):
  synchronous  three sites. Commits wait for another region, and no failure loses a write
  zones        three sites. Commits wait for another zone, and the loss of a region loses the last seconds
  two-regions  like zones without the third site: the loss of the first region needs an operator
`;

const modeQuestion =
  "Should a failover wait for your approval (approve), or not (auto)? Start with approve, until your drills have passed";
const continuityQuestion =
  "Replay interrupted SQL after a failover? Clients see fewer errors, but writes are slower, and an effect that the edge cannot detect may happen twice";
const placementQuestion = `Which region serves a request: ${placements.join(", ")}, or automatic (the primary's, unless it is near or overloaded)`;

export async function askChoices(given: Choices, dialog: Dialog): Promise<Choices> {
  const ask = askerOf(dialog);
  const name = given.name ?? (await ask("Name of your service", "app", parseName));
  const hasRegions = given.region !== undefined || given.witness !== undefined;
  if (!hasRegions && given.layout === undefined) dialog.write(layoutMenu);
  const layout =
    given.layout ?? (hasRegions ? "synchronous" : await ask("Layout", "synchronous", oneOf(layouts)));
  const regions = hasRegions ? {} : await askRegions(ask, layout);
  const rpo =
    layout === "synchronous" || given.postgres === false
      ? given.rpo
      : (given.rpo ??
        (await ask("Writes that the loss of the primary's region may lose (RPO)", defaultRpo, parseRpo)));
  const mode = given.mode ?? (await ask(modeQuestion, "approve", oneOf(["approve", "auto"] as const)));
  const service =
    given.service === undefined
      ? await ask("Port of your HTTP service on these hosts, or none", "none", parseService)
      : given.service;
  const database = given.postgres === false ? {} : await askDatabase(ask, { ...given, layout, service });
  const pager =
    given.pager ??
    (await ask(
      "Pager: pagerduty=KEY_FILE, slack=URL_FILE, alertmanager=URL, webhook=URL, or none",
      "none",
      unless("none", parsePager),
    ));
  return { ...given, ...regions, name, layout, rpo, mode, service, ...database, pager };
}

async function askDatabase(ask: Ask, given: Choices): Promise<Choices> {
  const { layout, service } = given;
  const balance =
    given.balance ??
    (service === null
      ? undefined
      : await ask(placementQuestion, "automatic", unless("automatic", oneOf(placements))));
  const readOnlyFallback =
    given.readOnlyFallback ??
    (await ask(
      "While there is no primary, serve stale reads up to this age (such as 1h), or none",
      layout === "two-regions" ? defaultReadOnlyMaxAge : "none",
      parseMaxAge,
    ));
  const sessionContinuity = given.sessionContinuity ?? (await ask(continuityQuestion, "no", parseYes));
  const archive =
    given.archive ??
    (await ask(
      "Archive for backups: s3://BUCKET?region=REGION, a directory in the second region, or none",
      "none",
      unless("none", parseArchive),
    ));
  return { balance, readOnlyFallback, sessionContinuity, archive };
}

/** Repeats a question until `parse` accepts the answer. An empty answer means `usual`. */
type Ask = <T>(question: string, usual: string, parse: (answer: string) => T) => Promise<T>;

function askerOf(dialog: Dialog): Ask {
  return async (question, usual, parse) => {
    for (;;) {
      const answer = await dialog.read(usual === "" ? `${question}: ` : `${question} [${usual}]: `);
      try {
        return parse(answer.trim() || usual);
      } catch (error) {
        if (!(error instanceof InvalidArgumentError)) throw error;
        dialog.write(`  ${error.message}\n`);
      }
    }
  };
}

/** The first region is that of this host. */
async function askRegions(ask: Ask, layout: Layout): Promise<Pick<Choices, "region" | "witness">> {
  const suggestion = hostname()
    .toLowerCase()
    .replace(/\..*|[^a-z0-9-]/g, "");
  const home = await ask("Region of this host", suggestion, parseName);
  const host = await ask("  address at which other hosts reach it", ownAddresses()[0] ?? "", parseHost);
  const neighboursMin = layout === "two-regions" ? 2 : 1;
  const first =
    layout === "synchronous"
      ? { name: home, host, votesOnly: false }
      : await ask("  addresses of its hosts in two other zones, with a comma between them", "", (answer) => {
          const region = parseZones(`${home}=${host},${answer}`);
          if (neighboursMin <= (region.moreHosts?.length ?? 0)) return region;
          throw new InvalidArgumentError("two more hosts are needed, so that two can agree when one is lost");
        });
  const askName = (which: string, known: readonly string[]) =>
    ask(`Name of the ${which} region`, "", (answer) => {
      if (known.includes(answer)) throw new InvalidArgumentError(`${answer} already exists`);
      return parseName(answer);
    });
  const remote = await askName("second", [home]);
  const second = await ask("  address of its host, or of one host per zone", "", (answer) =>
    parseZones(`${remote}=${answer}`),
  );
  if (layout === "two-regions") return { region: [first, second] };
  const name = await askName("third", [home, remote]);
  const third = { name, host: await ask("  address of its host", "", parseHost) };
  const usual = layout === "zones" ? "no" : "yes";
  return (await ask("  should it have a database? (no makes it a witness)", usual, parseYes))
    ? { region: [first, second, { ...third, votesOnly: false }] }
    : { region: [first, second], witness: [{ ...third, votesOnly: true }] };
}

function oneOf<T extends string>(choices: readonly T[]): (answer: string) => T {
  return (answer) => {
    const found = choices.find((choice) => choice === answer);
    if (found === undefined) throw new InvalidArgumentError(`enter one of ${choices.join(", ")}`);
    return found;
  };
}

function unless<T>(word: string, parse: (answer: string) => T): (answer: string) => T | undefined {
  return (answer) => (answer === word ? undefined : parse(answer));
}

function parseYes(answer: string): boolean {
  if (/^(y|yes|n|no)$/i.test(answer)) return /^y/i.test(answer);
  throw new InvalidArgumentError("yes or no");
}
