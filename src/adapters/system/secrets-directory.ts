/**
 * A host's secrets directory. Changes take effect while the agent runs, whether they come from a rotation or
 * a manual edit.
 *
 * `secrets-storage.ts` reads and writes the files, `secrets-change.ts` encodes rotations, and
 * `witness-restriction.ts` decides what a witness may hold.
 */
import { createHash, createHmac } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { chown, mkdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import {
  firstRotation,
  type Rotation,
  type SecretGenerators,
  type SecretMetadata,
  type SecretName,
  type SecretsContents,
  type SecretsRecord,
  type SignedTrust,
  type TrustedCredentials,
} from "../../core/model/secrets.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { parseJson } from "../../host/files/json.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { loadOrMakeToken, makeToken } from "../../host/token.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";
import { revokedIn } from "../../host/trust/revocations.ts";
import {
  adminPublicFile,
  giveUpKeysFile,
  hasPasswordsKey,
  isWithheld,
  passwordsFile,
  passwordsKeyFile,
  renewalKeyFile,
  rolesFile,
  sealedPasswordsFile,
  withheldPasswords,
} from "../../host/witness-secrets.ts";
import type { AdminSigner, NextSecrets, Secrets, SecretsChange } from "../../ports/secrets.ts";
import { acmeAccountFile, loadOrMakeAcmeAccount } from "./acme-account.ts";
import { adminKeyIn } from "./admin-key.ts";
import { type Authority, makeAuthority } from "./certificate-authority.ts";
import {
  isSignedWith,
  loadOrMakeSigningKey,
  makeSigningKey,
  publicKeysOf,
  type SigningKey,
  signingKeyIn,
} from "./keys.ts";
import {
  pendingKeyFile,
  restrictedPurpose,
  sealRestricted,
  signedTextOf,
  unsealRestricted,
} from "./restricted-change.ts";
import { readRolePasswords } from "./role-passwords.ts";
import { type Files, hidePasswords, revealPasswords, seal, unseal } from "./sealed-files.ts";
import { loadOrMakePasswords, makePassword, type Passwords, passwordsIn } from "./secrets.ts";
import { isTlsRequired, readTrust, trustDirectoryOf } from "./trust-directory.ts";
import {
  authorityIn,
  revokedTexts,
  storedRevocations,
  trustAuthoritiesFile,
  trustKeyFile,
  trustRevokedFile,
  trustTexts,
} from "./trust-texts.ts";

const code = "HOLDFAST_SECRET_INVALID";

const tokenFile = "token";
const keyFile = "holdfast.key";
const publicKeyFile = "holdfast.pub";
const rotationFile = "rotation.json";
const shareKeyForMs = 3_600_000;

export class SecretsDirectory implements Secrets {
  readonly directory: string;
  readonly #wall: () => number;
  #stored: StoredSecrets;
  /** Identifies the files as last read, to detect a change. */
  #fileStamps: string;

  /** The CA that was generated for the next rotation. */
  #pendingAuthority: Promise<Authority> | null = null;

  /** A witness that still has the passwords gives them up with the first change that hides them. */
  isWitness: () => boolean = () => false;

  #hasUnreadableChange = false;

  readonly admin: AdminSigner = {
    sign: (text) =>
      this.isRestricted && hasPasswordsKey(this.directory)
        ? { adminSignature: this.#adminKey().sign(text) }
        : {},
    verify: (text, signature = "") => {
      const { adminPublicKey } = this.#stored;
      return adminPublicKey === null || isSignedWith(adminPublicKey, text, signature);
    },
  };

  /** Creates missing secrets, as the first agent of the first region does. */
  constructor(directory: string, wall: () => number = Date.now) {
    this.directory = directory;
    this.#wall = wall;
    this.#stored = readSecrets(directory);
    this.#fileStamps = watchedFiles
      .map((name) => stampOf(statSync(join(directory, name), { throwIfNoEntry: false })))
      .join();
  }

  get token(): string {
    return this.#stored.token;
  }

  get signingKey(): SigningKey {
    return this.#stored.signingKey;
  }

  get postgres(): Passwords {
    return this.#stored.postgres;
  }

  /** False on a witness that has at most the replication password (`witness-secrets.ts`). */
  get hasPasswords(): boolean {
    return !isWithheld(this.#stored.texts[passwordsFile]);
  }

  get isRestricted(): boolean {
    return this.#stored.adminPublicKey !== null;
  }

  get hasSurplusKeys(): boolean {
    if (!this.isRestricted || !this.isWitness()) return false;
    const has = (name: string) => existsSync(join(this.directory, name));
    if (has(passwordsKeyFile)) return has(giveUpKeysFile);
    return !has(renewalKeyFile) || [trustKeyFile, "etcd-ca.key"].some(has);
  }

  /** Installations from before 0.4.0 get `passwords.key` when they become restricted. */
  get needsPasswordsKey(): boolean {
    return this.#hasUnreadableChange && !hasPasswordsKey(this.directory);
  }

  get sharesPasswordsKey(): boolean {
    return this.#wall() < (this.#stored.rotation.sharesKeyUntil ?? 0);
  }

  isAuthentic(record: SecretsRecord): boolean {
    return this.admin.verify(signedTextOf(record), record.adminSignature);
  }

  #adminKey(): SigningKey {
    const key = adminKeyIn(this.directory);
    if (key.publicKey === this.#stored.adminPublicKey) return key;
    throw new HoldfastError(
      code,
      `${passwordsKeyFile} in ${this.directory} does not match ${adminPublicFile}: copy both from another database host`,
    );
  }

  /** Tokens that are accepted, including the one in use. */
  get tokens(): readonly string[] {
    const { token, rotation } = this.#stored;
    return [token, rotation.next.token, rotation.before.token].filter((one) => one !== undefined);
  }

  /** Public keys whose signatures are accepted, PEM. */
  get verifyingKeys(): readonly string[] {
    const { signingKey, rotation } = this.#stored;
    const { "signing-key": next } = rotation.next;
    const { "signing-key": before } = rotation.before;
    return [
      signingKey.publicKey,
      ...(next === undefined ? [] : [signingKeyIn(next, rotationFile).publicKey]),
      ...(before === undefined ? [] : [before]),
    ];
  }

  get keyId(): string {
    return this.#stored.signingKey.keyId;
  }

  /** The tokens and keys that edges should accept from now on. */
  trust(): SignedTrust {
    const { signingKey, rotation } = this.#stored;
    const tokens = this.tokens.map((token) => createHash("sha256").update(token).digest("hex"));
    const notice: TrustedCredentials = {
      number: rotation.number,
      tokens,
      keys: publicKeysOf(this.verifyingKeys),
    };
    const trust = JSON.stringify(notice);
    return { trust, keyId: signingKey.keyId, signature: signingKey.sign(trust) };
  }

  get number(): number {
    return this.#stored.rotation.number;
  }

  get login() {
    return this.#stored.rotation.login;
  }

  get logins() {
    return this.#stored.rotation.logins;
  }

  get alsoBefore() {
    return this.#stored.rotation.alsoBefore;
  }

  get staged() {
    return Object.keys(this.#stored.rotation.next) as SecretName[];
  }

  get locallyRevoked() {
    const known = new Set(this.#stored.rotation.revoked.map(({ serial }) => serial));
    const { revoked } = readTrust(trustDirectoryOf(this.directory));
    return revokedIn(revoked).filter(({ serial }) => !known.has(serial));
  }

  metadata(): readonly SecretMetadata[] {
    const { postgres, rotation, signingKey } = this.#stored;
    const { app_b = "" } = postgres;
    const key = signingKey.derive("digests");
    const digestOf = (value: string) => createHmac("sha256", key).update(value).digest("hex");
    const describeSecret = (name: SecretName, file: string, digest: string): SecretMetadata => {
      const modifiedAt = statSync(join(this.directory, file), { throwIfNoEntry: false })?.mtimeMs;
      const changedAt =
        rotation.changedAt[name] ?? (modifiedAt === undefined ? null : Math.round(modifiedAt));
      return { name, digest: digest.slice(0, 12), changedAt };
    };
    const authority = authorityIn(this.directory);
    const secrets = [
      ...(authority === "" ? [] : [describeSecret("authority", trustKeyFile, digestOf(authority))]),
      describeSecret("app", passwordsFile, digestOf(`${postgres.app}\n${app_b}`)),
      describeSecret("replicator", passwordsFile, digestOf(postgres.replicator)),
      describeSecret("holdfast", passwordsFile, digestOf(postgres.admin)),
      describeSecret("token", tokenFile, digestOf(this.#stored.token)),
      describeSecret("signing-key", keyFile, signingKey.keyId),
    ];
    const withheld = [
      ...(this.hasPasswords ? [] : ["app", "holdfast"]),
      ...(postgres.replicator ? [] : ["replicator"]),
    ];
    return secrets.filter(({ name }) => !withheld.includes(name));
  }

  async reload(): Promise<void> {
    const stamps = await Promise.all(
      watchedFiles.map((name) => stat(join(this.directory, name)).then(stampOf, () => "none")),
    );
    if (stamps.join() === this.#fileStamps) return;
    this.#stored = readSecrets(this.directory);
    this.#fileStamps = stamps.join();
  }

  async apply(record: SecretsRecord): Promise<void> {
    if (record.number <= this.number) return;
    if (!this.isAuthentic(record))
      throw new HoldfastError(code, `"${record.did}" is not signed by a database host`);
    const { signingKey, rotation } = this.#stored;
    const { "signing-key": next } = rotation.next;
    // If an earlier attempt was interrupted, the next key may already have replaced this host's own.
    const keys = [signingKey, ...(next === undefined ? [] : [signingKeyIn(next, rotationFile)])];
    const shared = decryptChange(record, keys, this.directory);
    const files = record.adminSignature ? this.#restrictedPartOf(shared, record) : this.#ownPartOf(shared);
    // Checks the passwords before anything is written.
    passwordsIn(
      files[passwordsFile] ?? this.#stored.texts[passwordsFile],
      `${passwordsFile} of ${record.did}`,
    );
    await this.#write(files);
    this.#pendingAuthority = null;
  }

  #restrictedPartOf(shared: Files, { number, did }: SecretsRecord): Files {
    if (!hasPasswordsKey(this.directory) && (this.isWitness() || !this.hasPasswords)) return shared;
    const files = unsealRestricted(shared, number, this.directory);
    this.#hasUnreadableChange = files === null;
    if (files !== null) return files;
    throw new HoldfastError(
      code,
      `cannot decrypt "${did}" yet; if this lasts, copy ${passwordsKeyFile} into ${this.directory} from a host with a database`,
    );
  }

  #ownPartOf(files: Files): Files {
    const passwords = files[passwordsFile] ?? "";
    const isHidden = isWithheld(passwords);
    // A witness with the key keeps the passwords: it is either the first host, which distributes them, or
    // about to get a member.
    const givesUp = isHidden && this.isWitness() && !hasPasswordsKey(this.directory);
    if (this.hasPasswords && !givesUp) return isHidden ? revealPasswords(files, this.directory) : files;
    const { [rolesFile]: _roles, ...others } = files;
    const hadRoles = readTextIfAny(join(this.directory, rolesFile)) !== null;
    return {
      ...others,
      [passwordsFile]: withheldPasswords(passwords),
      ...(hadRoles && { [rolesFile]: "{}\n" }),
    };
  }

  /** The password files for a change. A witness passes on what it has. */
  #passwordFiles({ postgres, roles }: SecretsContents, isRestricted: boolean): Files {
    const text = this.#stored.texts[passwordsFile];
    if (!this.hasPasswords) {
      const sealed = readTextIfAny(join(this.directory, sealedPasswordsFile));
      return { [passwordsFile]: text, ...(sealed !== null && { [sealedPasswordsFile]: sealed }) };
    }
    const files = {
      // Keeps fields that a later version has written.
      [passwordsFile]: toJsonFile({ ...(JSON.parse(text) as object), ...postgres }),
      ...(Object.keys(roles).length > 0 && { [rolesFile]: toJsonFile(roles) }),
    };
    return isRestricted ? files : hidePasswords(files, this.directory);
  }

  async prepareChange(
    next: NextSecrets,
    metadata: Parameters<Secrets["prepareChange"]>[1],
    topology: string,
  ): Promise<SecretsChange> {
    const { postgres, token, rotation, texts } = this.#stored;
    const at = this.#wall();
    const isRestricted = this.isRestricted || metadata.did === "restrict authority";
    if (isRestricted) this.#prepareAdminKey();
    const sharing = isRestricted &&
      !hasPasswordsKey(this.directory) && { sharesKeyUntil: at + shareKeyForMs };
    // The files are rewritten, so the age of the unchanged secrets has to be noted first.
    const ages = Object.fromEntries(this.metadata().map(({ name, changedAt }) => [name, changedAt ?? at]));
    const known = { ...rotation, ...sharing, changedAt: { ...ages, ...rotation.changedAt } };
    const roles = readRolePasswords(this.directory);
    const authority = authorityIn(this.directory);
    const newAuthority = metadata.did === "rotate authority" ? await this.#makeAuthority(topology) : "";
    const contents: SecretsContents = {
      postgres,
      roles,
      token,
      authority,
      signingKey: texts[keyFile],
      rotation: known,
    };
    const changed = next(contents, { ...generators, authority: () => newAuthority }, at);
    if (changed.kind === "unchanged") return changed;
    if (!this.hasPasswords && (changed.contents.postgres !== postgres || changed.contents.roles !== roles))
      throw new HoldfastError(
        code,
        "a witness cannot change passwords: ask the agent of a region with a database",
      );
    // Checks that the directory is writable, before other files change.
    await this.#replace(rotationFile, texts[rotationFile] ?? toJsonFile(rotation));
    const { signingKey } = changed.contents;
    const files = {
      ...this.#passwordFiles(changed.contents, isRestricted),
      [acmeAccountFile]: loadOrMakeAcmeAccount(this.directory, this.signingKey),
      [tokenFile]: `${changed.contents.token}\n`,
      [keyFile]: signingKey,
      [publicKeyFile]: generators.publicKeyOf(signingKey),
      ...trustTexts(changed.contents),
      ...(/^(rotate|retire|revoke) authority$/.test(metadata.did)
        ? await revokedTexts(contents, changed.contents, this.directory, at)
        : storedRevocations(this.directory)),
      [rotationFile]: toJsonFile(changed.contents.rotation),
    };
    // Encrypted with the key that all hosts have by the time that it is used (ROTATE-3).
    const key = signingKeyIn(signingKey, keyFile);
    const header = { schema: 1, ...metadata, at } as const;
    const record = isRestricted
      ? sealRestricted(header, files, key, this.directory)
      : { ...header, sealed: seal(files, key.derive("secrets"), metadata.number) };
    return { kind: "changed", record };
  }

  /** Throws unless this host can sign a restricted change. */
  #prepareAdminKey(): void {
    const hasKey = hasPasswordsKey(this.directory);
    if (!hasKey && (this.isRestricted || this.isWitness() || !this.hasPasswords))
      throw new HoldfastError("HOLDFAST_REQUEST_NO_KEY", `this host has no ${passwordsKeyFile}`);
    if (this.isRestricted) this.#adminKey();
    else if (!isTlsRequired(trustDirectoryOf(this.directory)))
      throw new HoldfastError(
        code,
        'this needs TLS, because certificates identify the hosts: run "holdfast security tls upgrade" first',
      );
    if (!hasKey) loadOrMakeToken(join(this.directory, pendingKeyFile));
  }

  /** Rejects if an external CA issues the certificates. */
  async #makeAuthority(topology: string): Promise<string> {
    const caFile = join(this.directory, trustAuthoritiesFile);
    if (authorityIn(this.directory) === "" && readTextIfAny(caFile) !== null)
      throw new HoldfastError(
        code,
        `${caFile} is a CA whose private key is not on this host: rotate it where the key is`,
      );
    // Cache the CA, because on a busy machine the caller may time out and retry.
    this.#pendingAuthority ??= makeAuthority(topology);
    const { key, certificate } = await this.#pendingAuthority;
    return key + certificate;
  }

  /** Keeps the permissions of the file, also when root runs the command. */
  async #replace(name: string, text: string): Promise<void> {
    const path = join(this.directory, name);
    const before = await stat(path).catch(() => null);
    await this.#makeFolder(dirname(path));
    await replaceFileAsync(path, text, before ? before.mode & 0o777 : 0o600);
    const { uid, gid } = before ?? (await stat(this.directory));
    if (process.getuid?.() === 0) await chown(path, uid, gid);
  }

  async #makeFolder(path: string): Promise<void> {
    if (path === this.directory || (await mkdir(path, { recursive: true, mode: 0o700 })) === undefined)
      return;
    const { uid, gid } = await stat(this.directory);
    if (process.getuid?.() === 0) await chown(path, uid, gid);
  }

  /** The number is written last, so that an interrupted change is repeated as a whole. */
  async #write(files: Files): Promise<void> {
    for (const name of writeOrder) {
      const text = files[name];
      const isNew = text !== undefined && text !== readTextIfAny(join(this.directory, name));
      if (isNew) await this.#replace(name, text);
    }
    this.#stored = readSecrets(this.directory);
  }
}

interface StoredSecrets {
  readonly adminPublicKey: string | null;
  readonly token: string;
  readonly signingKey: SigningKey;
  readonly postgres: Passwords;
  readonly rotation: Rotation;
  readonly texts: {
    readonly [passwordsFile]: string;
    readonly [keyFile]: string;
    readonly [rotationFile]: string | null;
  };
}

const generators: Omit<SecretGenerators, "authority"> = {
  password: makePassword,
  token: makeToken,
  signingKey: makeSigningKey,
  publicKeyOf: (pem) => signingKeyIn(pem, keyFile).publicKey,
  certificateOf: (authority) => certificatesIn(authority).join(""),
};

const watchedFiles = [passwordsFile, tokenFile, keyFile, adminPublicFile, rotationFile] as const;
/** The files that a change may replace, in this order. */
const writeOrder = [
  ...[passwordsFile, rolesFile, sealedPasswordsFile, acmeAccountFile, tokenFile, keyFile, publicKeyFile],
  // Write the key first, because a CA without one looks external. Then the CRLs, because OpenSSL trusts no CA
  // that lacks one.
  ...[trustKeyFile, trustRevokedFile, trustAuthoritiesFile, adminPublicFile, rotationFile],
] as const;

function readSecrets(directory: string): StoredSecrets {
  const signingKey = loadOrMakeSigningKey(directory);
  loadOrMakeAcmeAccount(directory, signingKey);
  const token = loadOrMakeToken(join(directory, "token"));
  const postgres = loadOrMakePasswords(directory);
  const [passwords, key, rotation] = [passwordsFile, keyFile, rotationFile].map((name) =>
    readTextIfAny(join(directory, name)),
  );
  return {
    adminPublicKey: readTextIfAny(join(directory, adminPublicFile)),
    token,
    signingKey,
    postgres,
    rotation: rotation ? parseRotation(rotation, join(directory, rotationFile)) : firstRotation,
    texts: {
      [passwordsFile]: passwords ?? toJsonFile(postgres),
      [keyFile]: key ?? "",
      [rotationFile]: rotation ?? null,
    },
  };
}

function stampOf(found: { readonly mtimeMs: number; readonly ino: number } | undefined): string {
  return found ? `${found.ino} ${found.mtimeMs}` : "none";
}

function toJsonFile(value: object): string {
  return `${JSON.stringify(value, null, 2)}\n`;
}

/** Only commands write this file. After a manual edit, invalid parts are ignored. */
function parseRotation(text: string, path: string): Rotation {
  const parsed = parseJson(text, path, code) as Partial<Rotation> | null;
  return {
    ...firstRotation,
    ...parsed,
    number: Number.isSafeInteger(parsed?.number) ? (parsed?.number as number) : 0,
    login: parsed?.login === "app_b" ? "app_b" : "app",
    logins: parsed?.logins ?? {},
    alsoBefore: Array.isArray(parsed?.alsoBefore) ? parsed.alsoBefore : [],
    next: parsed?.next ?? {},
    before: parsed?.before ?? {},
    revoked: Array.isArray(parsed?.revoked) ? parsed.revoked : [],
  };
}

function decryptChange(
  { sealed, number, did, adminSignature }: SecretsRecord,
  keys: readonly SigningKey[],
  directory: string,
): Files {
  for (const key of keys) {
    const files = unseal(sealed, key.derive(adminSignature ? restrictedPurpose : "secrets"), number);
    if (files !== null) return files;
  }
  throw new HoldfastError(
    code,
    `"${did}" cannot be read with ${keyFile} in ${directory}, which differs from the key of the region that made the change: copy the whole directory from that region`,
  );
}
