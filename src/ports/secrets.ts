/** Port to the secrets directory on an agent's host. It does not return secret values. */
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
  readonly directory: string;
  /** The sequence number of the last change that was applied to the directory. */
  readonly number: number;
  readonly login: AppLogin;
  /** Maps a role of the topology to its current login role, where the two differ. */
  readonly logins: Readonly<Record<string, string>>;
  readonly alsoBefore: readonly SecretName[];
  /** Secrets whose next value is accepted everywhere but not yet in use. */
  readonly staged: readonly SecretName[];
  /** The ID of the key that signs routing tables. */
  readonly keyId: string;
  /** Certificates that were revoked only on this host, while the control store was unavailable. */
  readonly locallyRevoked: readonly RevokedCertificate[];
  /** Whether topologies, users, sessions and rotations need the admin key's signature. */
  readonly isRestricted: boolean;
  /** Whether this witness has yet to delete keys. */
  readonly hasSurplusKeys: boolean;
  /** False if the record lacks a signature that it needs. */
  isAuthentic(record: SecretsRecord): boolean;
  /** Returns the signed trust settings for edges. */
  trust(): SignedTrust;
  metadata(): readonly SecretMetadata[];
  /**
   * Reloads the directory after manual edits. Rejects if it is invalid, and keeps using the previous
   * contents.
   */
  reload(): Promise<void>;
  /** Saves a change and starts using it. Rejects with HOLDFAST_SECRET_INVALID or HOLDFAST_FILE_UNWRITABLE. */
  apply(record: SecretsRecord): Promise<void>;
  /**
   * Builds the record for the change that `next` computes, without applying it. Rejects with
   * HOLDFAST_FILE_UNWRITABLE if this host could not apply it.
   */
  prepareChange(
    next: NextSecrets,
    metadata: Pick<SecretsRecord, "number" | "did" | "by">,
    topology: string,
  ): Promise<SecretsChange>;
}

export type NextSecrets = (contents: SecretsContents, generators: SecretGenerators, at: WallMs) => Rotated;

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
