/** Connects a command to the agents: by a topology and its token, or by the state file of a running demo. */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Command, type CommandOptions, Option } from "commander";
import { AgentClient, operatorConnector } from "../adapters/client.ts";
import { HoldfastError } from "../core/model/error-code.ts";
import { hostsOf } from "../core/model/hosts.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import type { Address } from "../core/model/topology.ts";
import { dnsCacheFile, loadDnsCache } from "../host/network/dns-cache.ts";
import { readToken } from "../host/token.ts";
import type { LabState } from "../lab/net/state-file.ts";
import { exit, fail } from "./exit.ts";
import { loginFile, savedLogin } from "./login/login-file.ts";
import { originOn } from "./origin.ts";
import { type QueueOptions, queued } from "./queue.ts";
import { runningTopology } from "./topology/effective-topology.ts";
import { recordedRegion } from "./topology/host-directories.ts";
import { defaultFile, hostFile } from "./topology/topology-file.ts";

export interface ConnectOptions extends QueueOptions {
  readonly topology?: string;
  readonly tokenFile?: string;
  /** Whether the token file came from the command line, not the environment. */
  readonly isTokenNamed?: boolean;
  readonly state?: string;
  readonly agent?: string;
  /** The host that the requests count as coming from, if it is not this one. */
  readonly onBehalfOf?: string;
  readonly json?: boolean;
  /**
   * The target demo or lab, or the error from reading its state. Omitted when the target is a topology's
   * agents.
   */
  readonly demo?: LabState | Error;
}

/** The shared token on an agent's host. */
const sharedTokenFile = "/etc/holdfast/secrets/token";
const agentDnsCache = join("/var/lib/holdfast", dnsCacheFile);

/** Default state file of `holdfast demo`. */
export const demoStateFile = ".holdfast/demo.json";

export function tokenFile(): Option {
  return new Option(
    "--token-file <file>",
    `file with a bearer token (default: that of "holdfast auth login", else ${sharedTokenFile})`,
  ).env("HOLDFAST_TOKEN_FILE");
}

/** Adds a command that calls agents. */
export function agentCommand(parent: Command, name: string, options?: CommandOptions): Command {
  return parent
    .command(name, options)
    .addOption(new Option("--state <file>", "state file of a running demo or lab").env("HOLDFAST_STATE"))
    .addOption(
      new Option("--topology <file>", `topology file, to find the agents (default: ${defaultFile})`).env(
        "HOLDFAST_TOPOLOGY",
      ),
    )
    .addOption(tokenFile())
    .option("--agent <region>", "ask only the agent of this region")
    .hook("preAction", async (_, actionCommand) => {
      if (actionCommand.getOptionValueSource("tokenFile") === "cli")
        actionCommand.setOptionValue("isTokenNamed", true);
      actionCommand.setOptionValue("demo", await findDemo(actionCommand.opts()));
    });
}

/**
 * Finds the target demo or lab, and enters its namespace if it has one. Loads lab code only if a state file
 * exists.
 */
async function findDemo({ state, topology }: ConnectOptions): Promise<ConnectOptions["demo"]> {
  const file = state ?? (topology === undefined && existsSync(demoStateFile) ? demoStateFile : undefined);
  if (file === undefined) return undefined;
  const { readState, runningDemoOf } = await import("../lab/net/state-file.ts");
  // Ignore the state file that a killed demo left behind.
  if (state === undefined && runningDemoOf(file) === null) return undefined;
  try {
    const found = readState(file);
    (await import("../lab/net/user-namespace.ts")).enter(found);
    return found;
  } catch (error) {
    // Defer the error until an agent is called. Some commands, such as comparing two files, need none.
    return new Error(
      `cannot read the demo's state file ${file}: ${(error as Error).message}; start one with "holdfast demo --no-load --state ${shellWord(file)}"`,
    );
  }
}

export interface Connection {
  /**
   * Tries the agents in order until one responds, and prefers that one afterwards. A refusal counts as a
   * response. A request with an unknown outcome also goes to the next agent, so `call` must be idempotent.
   */
  ask<T>(call: (client: AgentClient) => Promise<T>): Promise<T>;
  /** Calls all agents concurrently. `because` explains each missing response. */
  askEach<T>(call: (client: AgentClient) => Promise<T>): Promise<readonly AgentResponse<T>[]>;
  readonly state: LabState | null;
  /** Where the next commands look for a login: see `login-file.ts`. */
  readonly login: string;
  readonly token: string;
  /** See `origin.ts`. */
  readonly origin: string;
}

export interface AgentResponse<T> {
  readonly region: string;
  readonly answer: T | null;
  readonly because: string;
}

/**
 * Which token to send. `person` tries the explicit file, the saved login and the host's token, in that order.
 * `host` skips the saved login. `nobody` sends none, for public routes.
 */
type Sender = "person" | "host" | "nobody";

export function connect(options: ConnectOptions, sender: Sender = "person"): Connection {
  const state = options.demo;
  if (state instanceof Error) fail(state.message, exit.invalid);
  if (state !== undefined) {
    const addresses = state.regions.map(({ name, agent }) => ({
      name,
      address: { host: new URL(agent).hostname, port: Number(new URL(agent).port) },
    }));
    // The demo removes its directory, and the login with it.
    const login = join(dirname(state.tokenFile), "login.token");
    const named = options.isTokenNamed ? options.tokenFile : undefined;
    return connectionTo(addresses, options, tokenOf(sender, named, login, state.tokenFile), { state, login });
  }
  const { topology } = runningTopology(options.topology ?? defaultFile);
  const login = loginFile(topology.name);
  loadDnsCache(agentDnsCache);
  return connectionTo(
    hostsOf(topology).map(({ name, agent }) => ({ name, address: agent })),
    options,
    tokenOf(sender, options.tokenFile, login, sharedTokenFile),
    { state: null, login },
    recordedRegion(options.topology ?? defaultFile),
  );
}

function tokenOf(sender: Sender, named: string | undefined, login: string, hostTokenFile: string): string {
  if (sender === "nobody") return "";
  if (named !== undefined) return tokenIn(named);
  try {
    const saved = sender === "person" ? savedLogin(login) : null;
    if (saved !== null) return saved;
  } catch (error) {
    failOnToken(login, error as Error);
  }
  return tokenIn(hostTokenFile);
}

function tokenIn(file: string): string {
  try {
    const found = readToken(file);
    if (found === null) throw new Error("there is no such file");
    return found;
  } catch (error) {
    return failOnToken(file, error as Error);
  }
}

function failOnToken(file: string, error: Error): never {
  const isDenied = (error.cause as NodeJS.ErrnoException | undefined)?.code === "EACCES";
  fail(
    isDenied
      ? `you may not read the agents' token in ${file}: use sudo, or log in with "holdfast auth login"`
      : `cannot read the agents' token from ${file}: ${error.message}; log in with "holdfast auth login", or name the file with --token-file`,
    exit.invalid,
  );
}

/** The same, with `file` in place of the default topology file: it names the agents too. */
export function connectBy(file: string, options: ConnectOptions): Connection {
  const isNamed = options.topology !== undefined || options.demo !== undefined;
  return connect(isNamed || file === "-" ? options : { ...options, topology: file });
}

function connectionTo(
  regions: readonly { readonly name: string; readonly address: Address }[],
  options: ConnectOptions,
  token: string,
  session: Pick<Connection, "state" | "login">,
  localHost: string | null = null,
): Connection {
  const chosen =
    options.agent === undefined ? regions : regions.filter((region) => region.name === options.agent);
  if (chosen.length === 0)
    fail(
      `no agent in a region ${options.agent}; known regions: ${regions.map((region) => region.name).join(", ")}`,
      exit.invalid,
    );
  // Try the local host first, because a lost host costs seconds.
  const ordered = chosen.toSorted((a, b) => Number(b.name === localHost) - Number(a.name === localHost));
  const connector = operatorConnector([
    ...(options.tokenFile === undefined ? [] : [options.tokenFile]),
    ...(session.state === null ? [session.login, sharedTokenFile] : [session.state.tokenFile]),
  ]);
  // The same for every topology file that a command names.
  const origin = originOn(options.onBehalfOf ?? recordedRegion(hostFile));
  const clientOptions = { token, origin, timeoutMs: 3000, connector };
  const direct: Connection = {
    ...session,
    token,
    origin,
    askEach: (call) =>
      Promise.all(
        chosen.map(async ({ name: region, address }) => {
          try {
            return {
              region,
              answer: await AgentClient.ask({ ...clientOptions, address }, call),
              because: "",
            };
          } catch (error) {
            if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_AGENT_UNREACHABLE") throw error;
            return { region, answer: null, because: error.message };
          }
        }),
      ),
    async ask(call) {
      const failures: string[] = [];
      let isInDoubt = false;
      for (const agent of ordered) {
        try {
          const answer = await AgentClient.ask({ ...clientOptions, address: agent.address }, call);
          ordered.unshift(...ordered.splice(ordered.indexOf(agent), 1));
          return answer;
        } catch (error) {
          if (!(error instanceof HoldfastError)) throw error;
          isInDoubt ||= error.code === "HOLDFAST_REQUEST_OUTCOME_UNKNOWN";
          // A refusal does not tell whether an agent before it accepted the request.
          const triesNext =
            error.code === "HOLDFAST_AGENT_UNREACHABLE" ||
            (error.code === "HOLDFAST_REQUEST_NO_KEY" && ordered.length > 1);
          if (!isInDoubt && !triesNext) throw error;
          failures.push(`${agent.name}: ${error.message}`);
        }
      }
      const each = failures.join("\n  ");
      if (isInDoubt)
        throw new HoldfastError(
          "HOLDFAST_REQUEST_OUTCOME_UNKNOWN",
          `no agent knows whether the request was accepted:\n  ${each}`,
        );
      throw new HoldfastError(
        "HOLDFAST_AGENT_UNREACHABLE",
        `no agent answers:\n  ${each}${ordered.length > 1 ? lastHostAdvice : ""}`,
      );
    },
  };
  return { ...direct, ask: (call) => queued(direct.ask, call, options) };
}

const lastHostAdvice =
  "\nIf most hosts are lost for good, run on a surviving one: holdfast server store recover --dry-run";

/** For polling a request that was accepted: null while no agent responds, or none has read it yet. */
export async function nullWhilePending<T>(answer: Promise<T>): Promise<T | null> {
  try {
    return await answer;
  } catch (error) {
    if (error instanceof HoldfastError) return null;
    throw error;
  }
}
