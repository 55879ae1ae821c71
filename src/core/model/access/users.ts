/** People and service accounts: what they may do, and how an agent recognises them. Shared by all regions in one record. */
import type { RegionName, ServiceName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** What each may do: `core/auth/rules.ts`. */
export const roles = ["viewer", "operator", "approver", "admin"] as const;
export type Role = (typeof roles)[number];

export interface Grant {
  readonly role: Role;
  /** Only acts on these services, and on data stores of these services alone; empty: all. */
  readonly services: readonly ServiceName[];
  /** Only acts that name one of these regions; empty: all. */
  readonly regions: readonly RegionName[];
}

export interface Account extends Grant {
  /** As it stands in records. With an identity provider: the value of its claim, such as an email address. */
  readonly name: string;
  readonly kind: "person" | "service";
  readonly by: string;
  readonly at: WallMs;
  readonly tokens: readonly AccountToken[];
}

export interface AccountToken {
  readonly id: string;
  /** SHA-256 of the token, hexadecimal. A token has 256 random bits, so a slow hash would add nothing. */
  readonly hash: string;
  readonly until: WallMs;
  readonly by: string;
  readonly at: WallMs;
}

/** OpenID Connect. */
export interface IdentityProvider {
  /** Such as `https://login.example.com/realms/ops`. */
  readonly issuer: string;
  readonly clientId: string;
  /** Claim that names a person. */
  readonly claim: string;
  /** Value of the claim `groups` -> role, for people without an account here. */
  readonly groups: Readonly<Record<string, Role>>;
}

/** What everybody may know of it. */
export interface LoginPlace extends Pick<IdentityProvider, "issuer" | "clientId"> {
  /** Only agents can exchange the provider's answer. Absent: the agent is of a version that knows no secret. */
  readonly hasSecret?: boolean;
}

/** An act that waits for a second person. The agent that hears the confirmation performs it. */
export interface Proposal {
  readonly id: string;
  readonly act: string;
  readonly on: Subject;
  readonly by: string;
  readonly how: Actor["how"];
  readonly grant: Grant;
  readonly why: string;
  readonly at: WallMs;
  readonly until: WallMs;
  /** Roles that may confirm it. Absent: whoever may confirm. */
  readonly needs?: readonly Role[];
  readonly request: {
    readonly method: string;
    readonly path: string;
    readonly body: string;
  };
}

/** The record `people` of the control store, which each agent also keeps on disk. */
export interface PeopleRecord {
  readonly schema: 1;
  /** Rises with each change. */
  readonly number: number;
  readonly accounts: readonly Account[];
  readonly provider: IdentityProvider | null;
  /** What people may do with the regions' shared token. `admin`: everything, as in 0.1.0. `processes`: read, and open an emergency access. */
  readonly sharedToken: "admin" | "processes";
  /** Sessions from before are over. */
  readonly sessionsSince: WallMs;
  readonly proposals: readonly Proposal[];
}

export const nobody: PeopleRecord = {
  schema: 1,
  number: 0,
  accounts: [],
  provider: null,
  sharedToken: "admin",
  sessionsSince: 0,
  proposals: [],
};

/** Who sends a request, as the agent found out. */
export interface Actor {
  readonly name: string;
  /**
   * `shared-token`: of the regions' secrets folder. `token`: of an account. `session`: after a login at the identity provider.
   * `break-glass`: an admin for an hour, without a second person.
   */
  readonly how: "shared-token" | "token" | "session" | "break-glass";
  readonly grant: Grant;
  /** Who confirmed the act, for one that needs a second person. */
  readonly confirmedBy?: string;
  /** In which role. */
  readonly confirmedAs?: Role;
}

/** What an act is about. Absent: it names none. */
export interface Subject {
  readonly dataStore?: string;
  readonly service?: ServiceName;
  readonly region?: RegionName;
}

/** A change of the people's record, as a person asks for it. */
export type PeopleChange =
  /** `tokenForMs`: makes a token too; 0: none. */
  | ({
      readonly act: "add";
      readonly name: string;
      readonly kind: Account["kind"];
      readonly tokenForMs: SpanMs;
    } & Grant)
  | { readonly act: "remove"; readonly name: string }
  | { readonly act: "new-token"; readonly name: string; readonly forMs: SpanMs }
  | { readonly act: "revoke-token"; readonly id: string }
  | ({ readonly act: "provider" } & IdentityProvider)
  | { readonly act: "no-provider" }
  | { readonly act: "shared-token"; readonly for: PeopleRecord["sharedToken"] }
  /** Ends all sessions and emergency accesses. Tokens of accounts stay. */
  | { readonly act: "sign-out" };

/** What is shown of people: no hash of a token. */
export interface PeopleView extends Omit<PeopleRecord, "accounts" | "proposals" | "schema"> {
  readonly accounts: readonly (Omit<Account, "tokens"> & {
    readonly tokens: readonly Omit<AccountToken, "hash">[];
  })[];
  readonly proposals: readonly ProposalView[];
}

export type ProposalView = Omit<Proposal, "request" | "grant" | "how">;

/** Emergency access that is open now. */
export interface OpenGlass {
  readonly id: string;
  readonly by: string;
  readonly why: string;
  readonly until: WallMs;
}

/** The sender of a request, as the agent sees them. */
export interface Me extends Grant {
  readonly name: string;
  readonly how: Actor["how"];
  /** When this token or session ends; null: never. */
  readonly until: WallMs | null;
  /** Names of rules; some of them with a second person. */
  readonly may: readonly string[];
}

export interface OpenedSession extends Grant {
  readonly token: string;
  readonly id: string;
  readonly name: string;
  readonly until: WallMs;
}
