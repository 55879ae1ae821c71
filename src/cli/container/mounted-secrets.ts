/** Brings new and changed mounted secrets to the volume, without undoing what agents have rotated or deleted there. */
import { existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { writeSecretsBundle } from "../../agent/process/secrets-bundle.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { digest } from "../../host/digest.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import { readTextFile, readTextIfAny } from "../../host/files/text-file.ts";
import {
  adminPublicFile,
  managedEtcdFile,
  passwordsFile,
  renewalKeyFile,
  rolesFile,
} from "../../host/witness-secrets.ts";
import { filesIn } from "../setup/host.ts";

/** Stands for "/" in the names of mounted secrets, because the keys of a Kubernetes Secret have no directories. */
export const secretSeparator = "__";

/** Agents change these in all regions together. A mounted copy is older, or would cut this host off from the others. */
const managedByAgents = /^(token|holdfast\..*|passwords\..*|renewal\.key|trust\/.*|etcd-ca\.key)$/;
/** Even the absence of these is a state that only agents may change. */
const agentState = [adminPublicFile, "rotation.json"];
const authorityKey = "trust/authority.key";

/** Returns what it has done, for the log. */
export function syncSecrets(from: string, configDir: string, hasAgent: boolean): readonly string[] {
  const [source, target] = [filesIn(from).secrets, filesIn(configDir).secrets];
  const mounted = Object.fromEntries(existsSync(source) ? readTree(source) : []);
  const isNew = !existsSync(join(target, "token"));
  if (mounted.token === undefined) {
    if (!isNew) return [];
    // An agent would create its own, which no other host accepts.
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${source} has no file "token": mount the secrets from "holdfast config kubernetes" at that path`,
    );
  }
  const recordFile = join(configDir, "mounted-secrets.json");
  const recordText = readTextIfAny(recordFile) ?? "";
  /** File -> the digest of its last mounted text. A volume of 0.4.0 has no record. */
  const before = jsonIfAny(recordText) as Readonly<Record<string, string>> | null;
  const notes: string[] = [];
  mkdirSync(target, { recursive: true, mode: 0o700 });
  // The token comes last, so that an interrupted first copy is repeated.
  const { token, ...others } = mounted;
  for (const [name, text] of Object.entries({ ...others, token })) {
    const own = readTextIfAny(join(target, name));
    if (own === text || (!isNew && before?.[name] === digest(text))) continue;
    // The host renews its first certificates itself.
    const isCertificate =
      /^trust\/(agent|edge|member)-/.test(name) || (managedEtcdFile in mounted && name.startsWith("etcd-"));
    if (!isNew && own !== null && isCertificate) continue;
    const isCopied = isNew || !hasAgent || mayReplace(target, name, text, before?.[name]);
    if (isCopied) writeSecretsBundle(target, { [name]: text });
    notes.push(
      isCopied
        ? `copied the mounted secret ${name}`
        : `ignored the mounted secret ${name}, which differs from the volume's: see docs/guide/kubernetes.md#secrets`,
    );
  }
  if (!hasAgent && renewalKeyFile in mounted) rmSync(join(target, authorityKey), { force: true });
  const record = JSON.stringify(
    Object.fromEntries(Object.entries(mounted).map(([name, text]) => [name, digest(text)])),
  );
  if (record !== recordText) replaceFile(recordFile, record);
  return isNew ? [] : notes;
}

/** `lastMounted`: a digest. */
function mayReplace(volume: string, name: string, mounted: string, lastMounted: string | undefined): boolean {
  const own = readTextIfAny(join(volume, name));
  if (agentState.includes(name)) return false;
  if (own === null) return true;
  if (managedByAgents.test(name)) return false;
  const isAlsoChangedByAgents = [passwordsFile, rolesFile].includes(name) || name.startsWith("etcd-");
  if (isAlsoChangedByAgents) return lastMounted === digest(own);
  if (lastMounted !== undefined) return true;
  // Without a record, the mount is newer unless the volume's file was edited. A wrong guess must not lose an
  // archive key.
  const archiveKeys = own.match(/\b(AGE-SECRET-KEY-|age1)\S+/g) ?? [];
  return !wasEdited(join(volume, name)) && archiveKeys.every((key) => mounted.includes(key));
}

/** Also true if the file system has no creation times. */
function wasEdited(file: string): boolean {
  const { mtimeMs, birthtimeMs } = statSync(file);
  return Math.abs(mtimeMs - birthtimeMs) > 1000;
}

/** Without hidden entries, in which the kubelet keeps the versions of a volume. */
function readTree(directory: string, prefix = ""): (readonly [name: string, text: string])[] {
  return readdirSync(directory)
    .filter((entry) => !entry.startsWith("."))
    .flatMap((entry) => {
      const [path, name] = [join(directory, entry), prefix + entry.replaceAll(secretSeparator, "/")];
      return statSync(path).isDirectory()
        ? readTree(path, `${name}/`)
        : [[name, readTextFile(path)] as const];
    });
}
