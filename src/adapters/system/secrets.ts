/** Reads and checks the contents of the secrets directory. Messages never quote them. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { readOrMakeFile } from "../../host/files/atomic-file.ts";
import { parseJson } from "../../host/files/json.ts";
import { loadTextIfAny, readTextFile } from "../../host/files/text-file.ts";
import { makeId } from "../../host/random.ts";
import { isWithheld, whyNoPasswords } from "../../host/witness-secrets.ts";

export interface Passwords {
  /** Password of PostgreSQL's superuser `holdfast`, which only agents use. */
  readonly admin: string;
  /** Password of the role `replicator`. */
  readonly replicator: string;
  /** Password of the application's role. */
  readonly app: string;
  /** Password of the application's second login role, if there is one: see `AppLogin`. */
  readonly app_b?: string;
}

const code = "HOLDFAST_SECRET_INVALID";
const passwordNames = ["admin", "replicator", "app"] as const;

export function loadOrMakePasswords(directory: string): Passwords {
  const path = join(directory, "postgres.json");
  const make = () => ({ admin: makePassword(), replicator: makePassword(), app: makePassword() });
  return passwordsIn(
    readOrMakeFile(path, () => `${JSON.stringify(make())}\n`),
    path,
  );
}

/** 120 bits. */
export const makePassword = () => makeId() + makeId();

/** For commands that copy from members. Only agents create secrets. On a witness, reading a withheld password throws. */
export function readPasswords(directory: string): Passwords {
  const path = join(directory, "postgres.json");
  const passwords = passwordsIn(readTextFile(path), path);
  const because = whyNoPasswords(directory);
  if (because === null) return passwords;
  const refuse = (): never => {
    throw new HoldfastError(code, `${because}: run this command on a host with a database`);
  };
  return {
    get replicator() {
      return passwords.replicator || refuse();
    },
    get admin() {
      return refuse();
    },
    get app() {
      return refuse();
    },
  };
}

/** Parses the password file. Passwords that are withheld from a witness are empty. */
export function passwordsIn(text: string, path: string): Passwords {
  if (isWithheld(text)) {
    const replicates = Object.hasOwn(JSON.parse(text) as object, "replicator");
    return {
      admin: "",
      app: "",
      replicator: "",
      ...(replicates && parseStringFields(text, path, ["replicator"])),
    };
  }
  const required = parseStringFields(text, path, passwordNames);
  const hasSecond = Object.hasOwn(JSON.parse(text) as object, "app_b");
  return hasSecond ? { ...required, ...parseStringFields(text, path, ["app_b"]) } : required;
}

export interface EtcdSecrets {
  readonly tls?: { readonly ca?: string; readonly certificate?: string; readonly key?: string };
  readonly credentials?: { readonly user: string; readonly password: string };
}

/**
 * Reads `etcd-ca.pem`, `etcd-cert.pem`, `etcd-key.pem` and `etcd-user.json`; each may be missing. Rejects if one is unusable,
 * or the key does not match the certificate.
 */
export async function readEtcdSecrets(directory: string): Promise<EtcdSecrets> {
  const names = ["etcd-ca.pem", "etcd-cert.pem", "etcd-key.pem", "etcd-user.json"];
  const texts = await Promise.all(names.map((name) => loadTextIfAny(join(directory, name))));
  const [ca, certificate, key, user] = texts.map((text) => text ?? undefined);
  checkPem(directory, ca, certificate, key);
  return {
    ...(ca || certificate || key
      ? { tls: { ...(ca && { ca }), ...(certificate && { certificate }), ...(key && { key }) } }
      : {}),
    ...(user !== undefined && {
      credentials: parseStringFields(user, join(directory, "etcd-user.json"), ["user", "password"]),
    }),
  };
}

function checkPem(
  directory: string,
  ca: string | undefined,
  certificate: string | undefined,
  key: string | undefined,
): void {
  const parse = <T>(
    name: string,
    what: string,
    text: string | undefined,
    read: (pem: string) => T,
  ): T | null => {
    if (text === undefined) return null;
    try {
      return read(text);
    } catch {
      throw new HoldfastError(code, `${join(directory, name)} contains no ${what} in PEM`);
    }
  };
  const readCertificate = (pem: string) => new X509Certificate(pem);
  parse("etcd-ca.pem", "certificate", ca, readCertificate);
  const own = parse("etcd-cert.pem", "certificate", certificate, readCertificate);
  const secret = parse("etcd-key.pem", "private key without a passphrase", key, (pem) =>
    createPrivateKey(pem),
  );
  if (own && secret && !own.checkPrivateKey(secret))
    throw new HoldfastError(
      code,
      `${join(directory, "etcd-key.pem")} is not the key of ${join(directory, "etcd-cert.pem")}: install a matching pair`,
    );
}

function parseStringFields<Name extends string>(
  text: string,
  path: string,
  names: readonly Name[],
): Readonly<Record<Name, string>> {
  const value = parseJson(text, path, code);
  const form = `it should read {${names.map((name) => `"${name}": "..."`).join(", ")}}`;
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new HoldfastError(code, `${path} contains no JSON object; ${form}`);
  const fields = value as Readonly<Record<string, unknown>>;
  const missing = names.filter((name) => !Object.hasOwn(fields, name));
  if (missing.length > 0)
    throw new HoldfastError(
      code,
      `${path} lacks ${missing.map((name) => `"${name}"`).join(" and ")}; ${form}`,
    );
  for (const name of names) {
    const problem = passwordError(fields[name]);
    if (problem !== null) throw new HoldfastError(code, `"${name}" in ${path} ${problem}; ${form}`);
  }
  return Object.fromEntries(names.map((name) => [name, fields[name]])) as Record<Name, string>;
}

/**
 * Returns why a value is not a valid password, or null. A line feed would truncate it in PostgreSQL's files.
 */
function passwordError(value: unknown): string | null {
  if (typeof value !== "string") return "is not a string in double quotes";
  if (value === "") return "is empty";
  return /\p{Cc}/u.test(value) ? "contains a control character, such as a line feed" : null;
}
