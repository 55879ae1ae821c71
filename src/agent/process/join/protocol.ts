/** The requests of a joining host, and the responses to them. */

import { z } from "zod";
import type { RequirementsByStore } from "../../../core/model/host-requirements.ts";
import type { PeerReport } from "../../../features/installation/decisions.ts";

/**
 * `look` and `load` do not consume the invitation, so a host can check its requirements first. `load` returns
 * a short stream of bytes for a bandwidth test, instead of a `JoinResponse`.
 */
export const joinRequestSchema = z.object({
  secret: z.string().max(100),
  guest: z.string().min(8).max(100),
  step: z.enum(["look", "load", "take"]),
  /** The version of Holdfast on the joining host. An old release omits it, and is refused. */
  version: z.string().max(100).optional(),
  /** The IP addresses of the joining host, for a witness's etcd certificate. */
  addresses: z.array(z.union([z.ipv4(), z.ipv6()])).optional(),
});
export type JoinRequest = z.infer<typeof joinRequestSchema>;

/** The resources that the joining host needs, as measured in the other regions. */
export interface HostNeeds {
  /** The peak replication rate in bytes per second, and the size of the data. */
  readonly perSecond: number;
  readonly bytes: number;
  /** The inviting host's core count. */
  readonly cores: number;
}

export type JoinResponse =
  | { readonly kind: "refused"; readonly because: string }
  | {
      readonly kind: "seen";
      readonly region: string;
      readonly version: string;
      readonly topology: string;
      /** Whether each host gets an etcd member. Defaults to true. */
      readonly hasOwnEtcd?: boolean;
      /** The etcd cluster's version, if known. */
      readonly etcdVersion?: string;
      /** Omitted if unknown. */
      readonly needs?: HostNeeds;
      readonly requirements?: RequirementsByStore | undefined;
    }
  /** `secrets` maps file names in the secrets directory to their contents. */
  | { readonly kind: "welcome"; readonly secrets: Readonly<Record<string, string>> };

export type InstallationView = Extract<JoinResponse, { kind: "seen" }>;

/** From `holdfast install`, which has a client certificate instead of an invitation. */
export const installRequestSchema = joinRequestSchema
  .pick({ version: true, addresses: true })
  .extend({ step: z.enum(["look", "take"]) });
export type InstallRequest = z.infer<typeof installRequestSchema>;

/** Only an admitted host gets `installation`, and in the step `take` also `secrets`. */
export type InstallResponse = PeerReport & {
  readonly installation?: InstallationView;
  readonly secrets?: Readonly<Record<string, string>>;
};
