/** The questions of `holdfast init`, for what no option has answered. */
import { isIPv4 } from "node:net";
import { hostname } from "node:os";
import { createInterface } from "node:readline/promises";
import { InvalidArgumentError } from "commander";
import { ownAddresses } from "../../agent/process/addresses.ts";
import { isAnyAddress, isLocal, parseDuration } from "../../core/config/decoding/units.ts";
import { readOnlyMaxAge } from "../../core/config/fields/read-only.ts";
import type { StarterRegion } from "../../core/config/starter.ts";

export interface Answers {
  readonly name: string;
  readonly regions: readonly StarterRegion[];
  readonly servicePort: number | null;
  readonly readOnlyMaxAge?: string | undefined;
  readonly sessionContinuity?: boolean | undefined;
}

const namePattern = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/;
const nameRule = "use lower-case letters, digits and hyphens";

export const canAsk = () => process.stdin.isTTY === true && process.stderr.isTTY === true;

/** `eu-west=10.1.0.5` */
export function parseRegion(text: string, votesOnly: boolean): StarterRegion {
  const [, name = "", host = ""] = /^([^=]+)=(\S+)$/.exec(text.trim()) ?? [];
  if (name === "")
    throw new InvalidArgumentError("must have the form NAME=ADDRESS, such as eu-west=10.1.0.5");
  if (!namePattern.test(name)) throw new InvalidArgumentError(`"${name}" cannot be a name: ${nameRule}`);
  const known = hostIn(host);
  if (known === null) throw new InvalidArgumentError(`"${host}" is not an address of a host: ${hostRule}`);
  return { name, host: known, votesOnly };
}

const hostRule = "write an IP address or a host name, without scheme and port, such as 10.1.0.5";

/**
 * The host as URLs have it: in lower case, IPv6 in its short form, without the dot of a zone. Returns null if
 * the text is not a host.
 */
export function hostIn(text: string): string | null {
  const bare = text.replace(/^\[|\]$/g, "").replace(/(?<=[A-Za-z])\.$/, "");
  const url = `http://${bare.includes(":") ? `[${bare}]` : bare}`;
  if (!/^[\p{L}\d.:_-]+$/u.test(bare) || bare.includes("..") || !URL.canParse(url)) return null;
  const host = new URL(url).hostname.replace(/^\[|\]$/g, "");
  // To a URL, "10.2.5" is 10.2.0.5, and "010.1.0.5" is 8.1.0.5.
  return isIPv4(host) && host !== bare ? null : host;
}

/**
 * Returns why these regions cannot form one topology, or null if they can. Regions that are all on
 * one machine count as a trial.
 */
export function incompatibleRegionsReason(regions: readonly StarterRegion[]): string | null {
  const own = regions.filter(({ host }) => isLocal(host) || host === "localhost");
  const isTrial = own.length === regions.length && !own.some(({ host }) => isAnyAddress(host));
  const [first] = own;
  if (first !== undefined && !isTrial)
    return `${first.host} refers to the local host in every region: give ${first.name} the address at which the others reach it`;
  for (const [at, one] of regions.entries()) {
    const others = regions.slice(at + 1);
    if (others.some(({ name }) => name === one.name))
      return `two regions are called ${one.name}: give each its own name`;
    const twin = others.find(({ host }) => host === one.host);
    if (twin !== undefined)
      return `${one.name} and ${twin.name} have the same address, ${one.host}: give each the address of its own host`;
  }
  return null;
}

export function parseName(text: string): string {
  if (namePattern.test(text)) return text;
  throw new InvalidArgumentError(nameRule);
}

/**
 * The first region is that of this host. Returns null if the operator cancels the questions with Ctrl-C or
 * Ctrl-D.
 */
export async function ask(given: Partial<Answers>): Promise<Answers | null> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const gone = new AbortController();
  terminal.on("close", () => gone.abort());
  const question = async (
    text: string,
    usual: string,
    isFit: (answer: string) => string,
  ): Promise<string> => {
    for (;;) {
      const shown = usual === "" ? `${text}: ` : `${text} [${usual}]: `;
      const answer = (await terminal.question(shown, { signal: gone.signal })).trim() || usual;
      const wrong = isFit(answer);
      if (wrong === "") return answer;
      process.stderr.write(`  ${wrong}\n`);
    }
  };
  const askName = (text: string, usual: string, known: readonly string[] = []) =>
    question(text, usual, (answer) =>
      known.includes(answer) ? `${answer} already exists` : namePattern.test(answer) ? "" : nameRule,
    );
  const askHost = (text: string, usual = "") =>
    question(text, usual, (answer) => (hostIn(answer) === null ? hostRule : "")).then(
      (answer) => hostIn(answer) as string,
    );
  try {
    const name = given.name ?? (await askName("Name of your service", "app"));
    const regions = [...(given.regions ?? [])];
    if (regions.length === 0) {
      process.stderr.write(
        "\nRegions are places that fail independently. There must be three, so that two can agree when one is lost.\n",
      );
      const [address = ""] = ownAddresses();
      const own = await askName(
        "Region of this host",
        hostname()
          .toLowerCase()
          .replace(/\..*|[^a-z0-9-]/g, ""),
      );
      regions.push({
        name: own,
        host: await askHost("  address at which other hosts reach it", address),
        votesOnly: false,
      });
      for (const which of ["second", "third"]) {
        const known = regions.map((one) => one.name);
        const next = await askName(`Name of the ${which} region`, "", known);
        const host = await askHost("  address of its host");
        const votes =
          which === "third" &&
          (await question("  should it have a database? (no makes it a witness)", "yes", yesOrNo));
        regions.push({ name: next, host, votesOnly: votes !== false && /^n/i.test(votes) });
      }
    }
    const port =
      given.servicePort === undefined
        ? await question("Port of your HTTP service on these hosts, or none", "none", (answer) =>
            answer === "none" || isPort(answer) ? "" : "enter a port such as 8080, or none",
          )
        : given.servicePort;
    const maxAge =
      given.readOnlyMaxAge ??
      (await question(
        "While there is no primary, serve stale reads up to this age (such as 1h), or none",
        "none",
        (answer) => (answer === "none" || isMaxAge(answer) ? "" : `enter ${maxAgeRule}, or none`),
      ));
    const sessionContinuity =
      given.sessionContinuity ?? /^y/i.test(await question(continuityQuestion, "no", yesOrNo));
    const servicePort = port === "none" || port === null ? null : Number(port);
    return {
      name,
      regions,
      servicePort,
      readOnlyMaxAge: maxAge === "none" ? undefined : maxAge,
      sessionContinuity,
    };
  } catch (error) {
    if (gone.signal.aborted) return null;
    throw error;
  } finally {
    terminal.close();
  }
}

const continuityQuestion =
  "Replay interrupted SQL after a failover? Clients see fewer errors, but writes are slower, and an effect that the edge cannot detect may happen twice";

const yesOrNo = (answer: string) => (/^(y|yes|n|no)$/i.test(answer) ? "" : "yes or no");

const maxAgeRule = "a duration between 30s and a year, such as 1h";

function isMaxAge(text: string): boolean {
  const ms = parseDuration(text) ?? 0;
  return readOnlyMaxAge.minMs <= ms && ms <= readOnlyMaxAge.maxMs;
}

export function parseMaxAge(text: string): string {
  if (isMaxAge(text)) return text;
  throw new InvalidArgumentError(`must be ${maxAgeRule}`);
}

export function isPort(text: string): boolean {
  return /^\d{1,5}$/.test(text) && 1 <= Number(text) && Number(text) <= 65_535;
}

/** One member of etcd, or several with commas between them, as `etcdctl --endpoints` takes them. */
export function parseEndpoints(text: string): readonly string[] {
  const urls = text.split(",").map((one) => one.trim().replace(/\/$/, ""));
  if (urls.every((one) => /^https?:\/\//.test(one) && URL.canParse(one))) return urls;
  throw new InvalidArgumentError("must be a URL for each member, such as http://10.1.0.5:2379");
}

export function collectRegion(votesOnly: boolean) {
  return (text: string, before: readonly StarterRegion[] = []) => [...before, parseRegion(text, votesOnly)];
}
