/** The authentication interfaces that the API's middleware and handlers use. */
import type {
  Actor,
  BreakGlassAccess,
  Proposal,
  ProposalView,
  UsersChange,
  UsersRecord,
  UsersView,
} from "../../core/model/access/users.ts";
import type { Problem } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { IdentityTokens } from "./identity-provider.ts";
import type { Identified, LoggedIn } from "./users.ts";

export interface Access {
  /** Authenticates any token other than the shared token. */
  identify(token: string): Identified;
  /** Returns 0 if the user has never logged out. */
  lastLogoutAt(name: string): number;
  readonly people: UsersRecord;
  readonly services: Topology["services"];
  /** Returns the data store's current epoch, or 0 if unknown. */
  epochOf(dataStore: string): number;
  note(note: AuditNote): Promise<void>;
  /** Returns the stored proposal, or an error message. */
  propose(proposal: Omit<Proposal, "id" | "at" | "until">): Promise<Proposal | string>;
}

/** The access information that the status shows to all users. */
export interface AccessStatus {
  readonly breakGlass?: readonly BreakGlassAccess[];
  readonly closedBreakGlass?: readonly BreakGlassAccess[];
  readonly proposals?: readonly ProposalView[];
}

/** A PEM public key and a base64 signature. */
export interface SignedEvidence {
  readonly publicKey: string;
  readonly signature: string;
}

export interface AuthHandlers {
  viewUsers(): UsersView;
  changeUsers(
    change: UsersChange,
    by: string,
  ): Promise<{ readonly number: number; readonly token: string | null } | Problem>;
  /** Holdfast's OIDC client secret, or null if this host has no file for it. */
  readonly clientSecret: string | null;
  /** Rejects with a user-facing message. */
  login(tokens: IdentityTokens): Promise<LoggedIn>;
  /** Resolves with a problem if only this agent has ended the user's sessions so far. */
  logout(actor: Actor, sessionAt: number): Promise<Problem | null>;
  /** Opens a break-glass session. If `forMs` is 0, revokes all open ones instead and returns null. */
  breakGlass(by: string, why: string, forMs: number): Promise<LoggedIn | null>;
  /** Consumes a proposal. `checkProposal` returns a reason to refuse the confirmation, or "" to allow it. */
  takeProposal(id: string, checkProposal: (proposal: Proposal) => string): Promise<Proposal | Problem>;
  /** Signs file checksums. `last` identifies the last audit entry in those files. */
  signEvidence(
    sums: string,
    last: { readonly n: number; readonly hash: string },
  ): Promise<SignedEvidence | Problem>;
  /** Reads audit entries after number `after`, or the newest ones if it is null. */
  audit(
    after: number | null,
    max: number,
  ): Promise<{ readonly region: string; readonly end: number; readonly lines: readonly string[] }>;
}
