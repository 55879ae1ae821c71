/** Diagnostics of a member, in the form that agent records and the status JSON have. Read them with `memberDiagnostics`. */
import { type Diagnostic, diagnostic, worstOf } from "./diagnostic.ts";
import { severityOf } from "./diagnostic-json.ts";
import type { Urgency } from "./notification.ts";

export interface MemberDiagnostic {
  /** The code of the diagnostic. */
  readonly key: string;
  /** Identifies the variant of the diagnostic. */
  readonly code?: string | undefined;
  /** If the urgency is null, the diagnostic is shown beside the member and raises no alert. */
  readonly urgency: Urgency | null;
  /** Includes the advice. */
  readonly text: string;
  /** Set if the diagnostic is about something that a change of primary would lose, such as a replication slot. */
  readonly isLostByChange?: true | undefined;
  /** For a standby's copy of following state: it has every write that is older than this. Absent if that is unknown. */
  readonly lagMs?: number | undefined;
}

/** Diagnostics that also have their own status field, in display order. New diagnostics need no field. */
const ownFields = {
  "old-primary": { field: "oldPrimary", urgency: "page" },
  damaged: { field: "damaged", urgency: "page" },
  disk: { field: "disk", urgency: "page" },
  connections: { field: "connections", urgency: "look" },
  "replay-held": { field: "replayHeldBy", urgency: "look" },
  refused: { field: "refused", urgency: "look" },
  slots: { field: "slots", urgency: "look", isLostByChange: true },
  pending: { field: "pending", urgency: "note" },
  because: { field: "because", urgency: null },
  adoption: { field: "adoption", urgency: null },
} as const satisfies Readonly<
  Record<string, Omit<MemberDiagnostic, "key" | "text"> & { readonly field: string }>
>;

export type KnownDiagnostic = keyof typeof ownFields;
export type DiagnosticFields = {
  readonly [K in KnownDiagnostic as (typeof ownFields)[K]["field"]]?: string;
};

const keysWithField = Object.keys(ownFields) as readonly KnownDiagnostic[];

/** The key of the diagnostic about unlogged tables, whose rows do not survive a failover. */
export const unloggedKey = "unlogged";

export function hasUnloggedTables({ members }: { readonly members: readonly DiagnosedMember[] }): boolean {
  return members.some(({ remarks }) => remarks?.some(({ key }) => key === unloggedKey));
}

/** The key of the diagnostic about roles whose cancelled commits the gate cannot always detect. */
export const unfencedRolesKey = "unfenced-roles";

/** The key of the diagnostic about an unresponsive gate, which cuts its member off from clients. */
export const gateKey = "gate";

/** The key of the diagnostic about a member that is still loading the pages that clients use. */
export const coldCacheKey = "cold-cache";

/** The key of the diagnostic about read-only service. Its code is `serving`, or says why the member does not serve. */
export const readOnlyKey = "read-only";

/** The code of that diagnostic, or undefined while the member's agent sees a primary. */
export function readOnlyStateOf(member: Pick<DiagnosedMember, "remarks">): string | undefined {
  return member.remarks?.find(({ key }) => key === readOnlyKey)?.code;
}

export function hasUnresponsiveGate(
  member: { readonly remarks?: readonly MemberDiagnostic[] | undefined } | null | undefined,
): boolean {
  return member?.remarks?.some(({ key }) => key === gateKey) ?? false;
}

export function unresponsiveGateText(member: string): string {
  return `the gate of ${member} does not answer`;
}

type TextByDiagnostic = Readonly<Partial<Record<KnownDiagnostic, string | undefined>>>;

/** `texts` holds the text of each active diagnostic. */
export function diagnosticsFrom(
  texts: TextByDiagnostic,
  codes: TextByDiagnostic = {},
): readonly MemberDiagnostic[] {
  return keysWithField.flatMap((key) => {
    const { field: _, ...kind } = ownFields[key];
    const [text, code] = [texts[key], codes[key]];
    return text ? [{ key, ...(code && { code }), ...kind, text }] : [];
  });
}

export function fieldsOf(diagnostics: readonly MemberDiagnostic[]): DiagnosticFields {
  return Object.fromEntries(
    diagnostics.flatMap(({ key, text }) => {
      const field = keysWithField.find((one) => one === key);
      return field === undefined ? [] : [[ownFields[field].field, text]];
    }),
  );
}

type DiagnosedMember = {
  readonly name: string;
  readonly remarks?: readonly MemberDiagnostic[];
};

export function memberDiagnostics(member: DiagnosedMember): readonly Diagnostic[] {
  return (member.remarks ?? []).map(({ key, code: variant, urgency, text, isLostByChange }) =>
    diagnostic(key, member.name, urgency ? severityOf[urgency] : "info", text, "", {
      variant,
      isLostByChange,
    }),
  );
}

export function hasError(member: DiagnosedMember): boolean {
  return worstOf(memberDiagnostics(member)) === "error";
}
