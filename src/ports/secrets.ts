/** The secrets folder of an agent's host, as far as the agent has to do with it: what lies in it never comes through here. */
import type {
  AppLogin,
  RevokedCertificate,
  Rotated,
  SecretGenerators,
  SecretMetadata,
  SecretName,
  SecretsContents,
  SecretsRecord,
  SignedTrust,
} from "../core/model/secrets.ts";
import type { WallMs } from "../core/model/time.ts";

export interface Secrets {
  readonly folder: string;
  /** Of the last change by a command that the folder has. */
  readonly number: number;
  readonly login: AppLogin;
  /** Role of the topology -> the login in use, where it is not the role itself. */
  readonly logins: Readonly<Record<string, string>>;
  readonly alsoBefore: readonly SecretName[];
  /** Accepted everywhere, and not used yet. */
  readonly staged: readonly SecretName[];
  /** Of the key that signs tables. */
  readonly keyId: string;
  /** Certificates that were revoked on this host alone, while the control store was away. */
  readonly revokedHere: readonly RevokedCertificate[];
  /** Whether topologies, users, sessions and rotations need the admin key's signature. */
  readonly isRestricted: boolean;
  /** Whether this witness has yet to delete keys. */
  readonly hasSurplusKeys: boolean;
  /** False if the record lacks a signature that it needs. */
  isAuthentic(record: SecretsRecord): boolean;
  /** What edges are to accept. */
  trust(): SignedTrust;
  sights(): readonly SecretMetadata[];
  /** Reads again what people have changed by hand. Rejects while it cannot be used: then what was read last stays in use. */
  look(): Promise<void>;
  /** Puts a change into the folder, and into use. Rejects with HOLDFAST_SECRET_INVALID, HOLDFAST_FILE_UNWRITABLE. */
  take(record: SecretsRecord): Promise<void>;
  /**
   * The record of what `next` makes of the contents; nothing is changed by it here. Rejects with HOLDFAST_FILE_UNWRITABLE where it could not
   * be taken.
   */
  change(
    next: NextSecrets,
    told: Pick<SecretsRecord, "number" | "did" | "by">,
    topology: string,
  ): Promise<SecretsChange>;
}

export type NextSecrets = (contents: SecretsContents, make: SecretGenerators, at: WallMs) => Rotated;

export type SecretsChange =
  | { readonly kind: "changed"; readonly record: SecretsRecord }
  | { readonly kind: "unchanged"; readonly because: string };

/** Signs records with the key that all regions share, and some also with the admin key. */
export interface RecordSigner {
  sign(text: string): {
    readonly keyId: string;
    readonly signature: string;
    readonly adminSignature?: string;
  };
  verify(text: string, keyId: string, signature: string, adminSignature?: string): boolean;
}

/** The key that only database hosts have. Unless the installation is restricted, it signs nothing and accepts everything. */
export interface AdminSigner {
  /** Adds no signature on a witness. */
  sign(text: string): { readonly adminSignature?: string };
  verify(text: string, adminSignature: string | undefined): boolean;
}
