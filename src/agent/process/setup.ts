/** What the parts of an agent are opened with. */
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
