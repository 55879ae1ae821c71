/** The secrets that all regions share, and their rotation. Records and responses to users never hold a secret in clear text. */
import type { HostName, MemberName, StoreName } from "./id.ts";
import type { WallMs } from "./time.ts";

/** `holdfast` is the password of the superuser, which only agents use. `authority` is the CA. */
export const secretNames = ["app", "replicator", "holdfast", "token", "signing-key", "authority"] as const;
/** The password of a role that the topology names. */
export type RoleSecret = `role:${string}`;
export type SecretName = (typeof secretNames)[number] | RoleSecret;

export const roleOf = (name: SecretName): string | null =>
  name.startsWith("role:") ? name.slice("role:".length) : null;
/** Each role that logs in can have a second login, as the application has. */
export const secondLoginOf = (role: string): string => `${role}_b`;

/** Secrets whose new value must be accepted everywhere before any process uses it. */
export const stagedNames = ["token", "signing-key", "authority"] as const;
export type StagedName = (typeof stagedNames)[number];

/** Secrets whose previous value stays valid until an operator retires it. */
export const manuallyRetired = ["app", ...stagedNames] as const satisfies readonly SecretName[];

/**
 * The application has two login roles with equal privileges, so that one password stays valid while services switch to the
 * other. The second role is a member of the first, and acts as it.
 */
export type AppLogin = "app" | "app_b";

/** The last change to the secrets directory, from which the other agents update theirs. */
export interface SecretsRecord {
  readonly schema: 1;
  /** Rises with each change. */
  readonly number: number;
  /** What was done: `rotate app`. */
  readonly did: string;
  readonly by: string;
  readonly at: WallMs;
  /** The directory's files, encrypted with a key derived from the signing key, which is never sent in clear text. */
  readonly sealed: string;
  /** Present in a restricted installation. */
  readonly adminSignature?: string;
}

/** A witness's or an edge's request for one of its own certificates. */
export interface CertificateRequest {
  /** The identity of the process. */
  readonly uri: string;
  /** PEM. */
  readonly publicKey: string;
  /** The hexadecimal HMAC-SHA-256 of both under the requester's renewal key. */
  readonly proof: string;
}

/** The secrets that a database host sends to one other agent, over mutual TLS. */
export interface HostSecrets {
  /** The number of the sender's last change. */
  readonly number: number;
  /** Name in the secrets directory -> text. */
  readonly files: Readonly<Record<string, string>>;
  /** Name -> SHA-256, of keys that the sender has and the receiver must not keep. */
  readonly withheld: Readonly<Record<string, string>>;
}

/** A certificate that is rejected before its expiry, because its key may be compromised. */
export interface RevokedCertificate {
  /** Hexadecimal, upper case. */
  readonly serial: string;
  /** The certificate's subject, such as `edge edge-west`. */
  readonly process: string;
}

/** An operator's request to change a secret. */
export interface SecretsBody {
  readonly act: "rotate" | "retire" | "revoke" | "restrict";
  /** For `revoke` and `restrict` this is `authority`. */
  readonly name: SecretName;
  /** The certificates to revoke. Only `revoke` sets this field. */
  readonly certificates?: readonly RevokedCertificate[] | undefined;
  /** The certificates are those of hosts' secrets files, which can be revoked with any CA. Agents before 0.9.0 refuse the field. */
  readonly isSecretsFile?: boolean | undefined;
  /** Must equal the number of the last change, so that one of two concurrent requests fails. */
  readonly after: number;
  readonly by: string;
}

/** The metadata of one secret on an agent's host. */
export interface SecretMetadata {
  readonly name: SecretName;
  /** Lets regions compare the secret without revealing it. */
  readonly digest: string;
  /** When the secret was last changed or its file was written, or null if that is unknown. */
  readonly changedAt: WallMs | null;
}

/** The secrets that a member of PostgreSQL uses. */
export interface MemberLogins {
  readonly member: MemberName;
  readonly dataStore: StoreName;
  readonly isPrimary: boolean;
  /** Whether the database has the passwords from this agent's secrets directory, or null if unknown. */
  readonly isInForce: boolean | null;
  /** Open application sessions by login role. Null if the roles belong to an adopted cluster. */
  readonly sessions: Readonly<Partial<Record<AppLogin, number>>> | null;
  /** The same for the topology's roles that have a password. Absent if unknown. */
  readonly roleSessions?: Readonly<Record<string, number>>;
}

/** The secrets of one region, as its agent has them. */
export interface SecretsView {
  readonly region: HostName;
  /** The number of the last change applied to this host's directory, or 0. */
  readonly number: number;
  /** The last change that the agent has read from the control store, or null. */
  readonly last: Omit<SecretsRecord, "schema"> | null;
  /** Why that change is not applied here, or empty. */
  readonly problem: string;
  /** The path of the secrets directory. */
  readonly folder: string;
  readonly secrets: readonly SecretMetadata[];
  /** The login role that services should use. */
  readonly login: AppLogin;
  /**
   * Maps each role of the topology to the login that services should use. The field is absent if the agent's version does
   * not rotate logins.
   */
  readonly roles?: Readonly<Record<string, string>>;
  /** Secrets whose previous value is still accepted. */
  readonly alsoBefore: readonly SecretName[];
  /** Secrets whose next value is already accepted but not yet used. */
  readonly staged: readonly SecretName[];
  readonly members: readonly MemberLogins[];
  /** Set if the request used a token that is still accepted, but is not the current one. */
  readonly isTokenOld?: boolean;
  /** Whether only database hosts sign topologies and users. Absent before 0.5.0. */
  readonly isRestricted?: boolean;
  /** One sentence for each component in this region that does not accept the new secrets yet, or still needs the old ones. */
  readonly waitsFor: readonly string[];
}

/**
 * The tokens and keys that an agent instructs an edge to accept. This list must be signed with a key that the edge
 * already trusts, so that the token alone cannot grant the right to sign tables.
 */
export interface TrustedCredentials {
  /** The number of the secrets change. An edge rejects older ones. */
  readonly number: number;
  /** The hexadecimal SHA-256 of each token. An edge only verifies tokens, so it needs no clear text. */
  readonly tokens: readonly string[];
  /** Key id -> public key (SPKI, DER, base64). */
  readonly keys: Readonly<Record<string, string>>;
}

export interface SignedTrust {
  /** A `TrustedCredentials`: JSON, as it was signed. */
  readonly trust: string;
  readonly keyId: string;
  readonly signature: string;
}

/** The contents of the secrets directory, which stay on their host. */
export interface SecretsContents {
  readonly postgres: {
    readonly admin: string;
    readonly replicator: string;
    /** The password of the role `app`. */
    readonly app: string;
    /** The password of the role `app_b`, once that role exists. */
    readonly app_b?: string | undefined;
  };
  /** Login -> password, of roles that the topology names. */
  readonly roles: Readonly<Record<string, string>>;
  readonly token: string;
  /** Private, PEM. */
  readonly signingKey: string;
  /** The private key and certificate (PEM) of the CA for Holdfast's processes, or empty. */
  readonly authority: string;
  readonly rotation: Rotation;
}

/** The rotation state: which value of each secret is in use, and since when. */
export interface Rotation {
  /** The number of the last change applied to this directory. */
  readonly number: number;
  /** When a command last changed each secret. */
  readonly changedAt: Readonly<Partial<Record<SecretName, WallMs>>>;
  readonly login: AppLogin;
  /** Maps each role of the topology to the login in use. A role without an entry is its own login. */
  readonly logins: Readonly<Record<string, string>>;
  readonly alsoBefore: readonly SecretName[];
  /** New values that are accepted, but not used yet. */
  readonly next: Readonly<Partial<Record<StagedName, string>>>;
  /** Previous values that are still accepted: only the public key of a signing key, and only the certificate of a CA. */
  readonly before: Readonly<Partial<Record<StagedName, string>>>;
  /** Revoked certificates of the current CA. */
  readonly revoked: readonly (RevokedCertificate & { readonly at: WallMs })[];
  /** Revoked agent certificates of other CAs than the current one, which keep their hosts out (INSTALL-4). */
  readonly revokedAgents?: Rotation["revoked"];
  /** Until when database hosts may request a newly created `passwords.key`. */
  readonly sharesKeyUntil?: WallMs;
}

export const firstRotation: Rotation = {
  number: 0,
  changedAt: {},
  login: "app",
  logins: {},
  alsoBefore: [],
  next: {},
  before: {},
  revoked: [],
};

export interface SecretGenerators {
  /** Generates a random password. */
  readonly password: () => string;
  readonly token: () => string;
  /** Private, PEM. */
  readonly signingKey: () => string;
  readonly publicKeyOf: (signingKey: string) => string;
  /** Private key and certificate, PEM. */
  readonly authority: () => string;
  readonly certificateOf: (authority: string) => string;
}

export type Rotated =
  | { readonly kind: "changed"; readonly contents: SecretsContents }
  /** The value is still in use, or there is nothing to retire. */
  | { readonly kind: "unchanged"; readonly because: string };
