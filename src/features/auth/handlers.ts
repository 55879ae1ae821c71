/** What the API asks about people: at its door, and behind it. */
import type {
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
  /** For any token but the regions' own. */
  identify(token: string): Identified;
  readonly people: UsersRecord;
  readonly services: Topology["services"];
  /** Of the data store now; 0: not known. */
  epochOf(dataStore: string): number;
  note(note: AuditNote): Promise<void>;
  /** A text: why not. */
  propose(proposal: Omit<Proposal, "id" | "at" | "until">): Promise<Proposal | string>;
}

/** What everybody sees of it in the status. */
export interface AccessStatus {
  readonly breakGlass?: readonly BreakGlassAccess[];
  readonly closedBreakGlass?: readonly BreakGlassAccess[];
  readonly proposals?: readonly ProposalView[];
}

/** `publicKey`: PEM. `signature`: base64. */
export interface SignedEvidence {
  readonly publicKey: string;
  readonly signature: string;
}

export interface AuthHandlers {
  viewPeople(): UsersView;
  changePeople(
    change: UsersChange,
    by: string,
  ): Promise<{ readonly number: number; readonly token: string | null } | Problem>;
  /** Of Holdfast at the identity provider, from a file of this host; null: there is none. */
  readonly clientSecret: string | null;
  /** Rejects with a sentence for people. */
  login(tokens: IdentityTokens): Promise<LoggedIn>;
  /** `forMs` 0: ends those that are open, and returns null. */
  breakGlass(by: string, why: string, forMs: number): Promise<LoggedIn | null>;
  /** `judge`: why it may not be confirmed; empty: it may. */
  takeProposal(id: string, judge: (proposal: Proposal) => string): Promise<Proposal | Problem>;
  /** `n` and `hash`: of the last entry of the audit among the files. */
  signEvidence(
    sums: string,
    last: { readonly n: number; readonly hash: string },
  ): Promise<SignedEvidence | Problem>;
  /** `after` null: the newest. */
  audit(
    after: number | null,
    max: number,
  ): Promise<{ readonly region: string; readonly end: number; readonly lines: readonly string[] }>;
}
