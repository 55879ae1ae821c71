/** What an invited host asks, and what it is answered. */

import { z } from "zod";
import type { RequirementsByStore } from "../../../core/model/host-requirements.ts";

/**
 * `look` and `load` use nothing up, so that a host can first see whether it has what it needs. `load`: as many bytes as arrive in a moment,
 * and no `JoinResponse`.
 */
export const joinRequestSchema = z.object({
  secret: z.string().max(100),
  guest: z.string().min(8).max(100),
  step: z.enum(["look", "load", "take"]),
  /** The version of Holdfast on the joining host. Absent before 0.5.0. */
  version: z.string().max(100).optional(),
  /** The IP addresses of the joining host, for a witness's etcd certificate. */
  addresses: z.array(z.union([z.ipv4(), z.ipv6()])).optional(),
});
export type JoinRequest = z.infer<typeof joinRequestSchema>;

/** Of a host in the region that joins, as measured in the others. */
export interface HostNeeds {
  /** Bytes a second that its copies would have to receive at most, and bytes that they would have. */
  readonly perSecond: number;
  readonly bytes: number;
  /** Of the host that answers. */
  readonly cores: number;
}

export type JoinResponse =
  | { readonly kind: "refused"; readonly because: string }
  | {
      readonly kind: "seen";
      readonly region: string;
      readonly version: string;
      readonly topology: string;
      /** Whether each host of a region gets a member of etcd; absent: yes. */
      readonly hasOwnEtcd?: boolean;
      /** Of the cluster that it would join. Absent: not known. */
      readonly etcdVersion?: string;
      /** Absent: not known yet, or the host is of an earlier version. */
      readonly needs?: HostNeeds;
      /** Absent: the inviting host is older than 0.5.0. */
      readonly requirements?: RequirementsByStore | undefined;
    }
  /** `secrets`: name in the secrets folder -> text. */
  | { readonly kind: "welcome"; readonly secrets: Readonly<Record<string, string>> };
