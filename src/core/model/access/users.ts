/** Users and service accounts, with their permissions and credentials. All regions share them in one record. */
import type { RegionName, ServiceName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** `core/auth/rules.ts` defines the permissions of each role. */
export const roles = ["viewer", "operator", "approver", "admin"] as const;
export type Role = (typeof roles)[number];

export interface Grant {
  readonly role: Role;
  /** Limits the grant to these services, and to data stores that only they use. Empty means no limit. */
  readonly services: readonly ServiceName[];
  /** Limits the grant to actions that name one of these regions. Empty means no limit. */
  readonly regions: readonly RegionName[];
}

export interface Account extends Grant {
  /** The name in the audit log. With an identity provider it is the value of the name claim, such as an email address. */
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
  /** The claim that holds the user's name. */
  readonly claim: string;
  /** Roles by value of the `groups` claim, for users without an account. */
  readonly groups: Readonly<Record<string, Role>>;
}

/** The provider's public settings. */
export interface PublicProvider extends Pick<IdentityProvider, "issuer" | "clientId"> {
  /** Whether the client has a secret, so that only agents can exchange the authorization code. */
  readonly hasSecret?: boolean;
}

/** An action that awaits a second user. The agent that receives the confirmation performs it. */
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
  /** Roles that may confirm the action. If absent, any role with the permission to confirm. */
  readonly needs?: readonly Role[];
  readonly request: {
    readonly method: string;
    readonly path: string;
    readonly body: string;
  };
}

/** The record `people` of the control store, which each agent also keeps on disk. */
export interface UsersRecord {
  /** Covers all other fields. Present in a restricted installation. */
  readonly adminSignature?: string;
  readonly schema: 1;
  /** Rises with each change. */
  readonly number: number;
  readonly accounts: readonly Account[];
  readonly provider: IdentityProvider | null;
  /** What the shared token permits a user: everything (`admin`), or only reading and break-glass access (`processes`). */
  readonly sharedToken: "admin" | "processes";
  /** Sessions created before this time are invalid. */
  readonly sessionsSince: WallMs;
  /** The last logout of each user, oldest first. That user's sessions from before it are invalid. */
  readonly logouts?: readonly Logout[];
  readonly proposals: readonly Proposal[];
}

/** Distinguishes a signed session from the token of an account. */
export const sessionPrefix = "hfs_";

export interface Logout {
  readonly name: string;
  readonly at: WallMs;
}

/**
 * A console that uses a token sends in this header the `lastLogoutAt` that it got at its login. Agents refuse the request
 * once they know a later logout, so every open console of that user logs out, while the token stays valid for scripts.
 */
export const lastLogoutHeader = "x-holdfast-last-logout";

export const noUsers: UsersRecord = {
  schema: 1,
  number: 0,
  accounts: [],
  provider: null,
  sharedToken: "admin",
  sessionsSince: 0,
  proposals: [],
};

/** The authenticated sender of a request. */
export interface Actor {
  readonly name: string;
  /**
   * `shared-token`: the token in the secrets directory. `token`: an account's token. `session`: a login at the identity
   * provider. `break-glass`: one hour of admin access that needs no second user.
   */
  readonly how: "shared-token" | "token" | "session" | "break-glass";
  readonly grant: Grant;
  /** The second user who confirmed the action, if it needs one. */
  readonly confirmedBy?: string;
  /** That user's role. */
  readonly confirmedAs?: Role;
}

/** The objects that an action names. */
export interface Subject {
  readonly dataStore?: string;
  readonly service?: ServiceName;
  readonly region?: RegionName;
}

/** A requested change to users, tokens or the identity provider. */
export type UsersChange =
  /** A `tokenForMs` above 0 also creates a token with that lifetime. */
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
  | { readonly act: "shared-token"; readonly for: UsersRecord["sharedToken"] }
  /** Revokes all sessions and break-glass access. Account tokens stay valid. */
  | { readonly act: "sign-out" };

/** The record as the API returns it, without token hashes. */
export interface UsersView
  extends Omit<UsersRecord, "accounts" | "proposals" | "schema" | "adminSignature" | "logouts"> {
  readonly accounts: readonly (Omit<Account, "tokens"> & {
    readonly tokens: readonly Omit<AccountToken, "hash">[];
  })[];
  readonly proposals: readonly ProposalView[];
}

export type ProposalView = Omit<Proposal, "request" | "grant" | "how">;

/** An active break-glass access. */
export interface BreakGlassAccess {
  readonly id: string;
  readonly by: string;
  readonly why: string;
  readonly until: WallMs;
}

/** The identity and permissions of the user who sent a request. */
export interface CurrentUser extends Grant {
  readonly name: string;
  readonly how: Actor["how"];
  /** When this token or session expires, or null if it never does. */
  readonly until: WallMs | null;
  /** When this user last logged out, or 0. */
  readonly lastLogoutAt: WallMs;
  /** The permitted actions, including those that need a second user. */
  readonly may: readonly string[];
}

export interface OpenedSession extends Grant {
  readonly token: string;
  readonly id: string;
  readonly name: string;
  readonly until: WallMs;
}
