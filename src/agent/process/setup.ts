/** The options with which an agent's components are opened. */
import type { SecretsDirectory } from "../../adapters/adapters.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Log } from "../../runtime/log.ts";
import type { MemberCache } from "./member-cache.ts";
import type { AgentTrust } from "./trust.ts";

export interface AgentSetup {
  readonly topology: Topology;
  readonly region: string;
  readonly stateDir: string;
  readonly secretsDir: string;
  readonly pgBin: string | undefined;
  readonly pgUser: string | undefined;
  readonly pgSettings: Readonly<Record<string, string>>;
  readonly log: Log;
  readonly secrets: SecretsDirectory;
  readonly trust: AgentTrust;
  readonly kept: MemberCache;
}
