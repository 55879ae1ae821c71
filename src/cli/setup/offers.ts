/** The archive, the pager and the placement that `holdfast init` offers, as options and as answers. */
import { isAbsolute, join, resolve } from "node:path";
import { InvalidArgumentError } from "commander";
import type { StarterArchive, StarterPager } from "../../core/config/starter.ts";
import { readTextFile } from "../../host/files/text-file.ts";

export const placements = ["follow-primary", "writes-follow-primary", "local-first", "shared"] as const;

const bucketParameters = ["region", "endpoint", "addressing", "credentialsFile"];

/** `s3://BUCKET/PREFIX?region=eu-central-1`, or an absolute path. The topology's validation checks the values. */
export function parseArchive(text: string): StarterArchive {
  if (isAbsolute(text)) return { kind: "folder", path: text };
  if (!text.startsWith("s3://") || !URL.canParse(text))
    throw new InvalidArgumentError(
      "must be s3://BUCKET/PREFIX?region=REGION, or the absolute path of a directory",
    );
  const { host: bucket, pathname, searchParams, username } = new URL(text);
  const unknown = [...searchParams.keys()].find((key) => !bucketParameters.includes(key));
  if (unknown !== undefined || username !== "")
    throw new InvalidArgumentError(`takes only these parameters: ${bucketParameters.join(", ")}`);
  const prefix = pathname.replace(/^\/|\/$/g, "");
  const fields = { bucket, ...(prefix !== "" && { prefix }), ...Object.fromEntries(searchParams) };
  return { kind: "s3", fields: withReadableFiles(fields) };
}

/** Kind -> the field that its target fills. */
const pagerFields = new Map([
  ["pagerduty", "keyFile"],
  ["slack", "urlFile"],
  ["alertmanager", "url"],
  ["webhook", "url"],
]);

/** A secret is named by its file, so that it appears in no process list or shell history. */
export function parsePager(text: string): StarterPager {
  const [, kind = "", target = ""] = /^(\w+)=(.+)$/.exec(text) ?? [];
  const field = pagerFields.get(kind);
  if (field === undefined || (field === "url" && !/^https?:\/\/\S+$/.test(target)))
    throw new InvalidArgumentError(
      "must be pagerduty=KEY_FILE, slack=URL_FILE, alertmanager=URL or webhook=URL",
    );
  return { kind, fields: withReadableFiles({ [field]: target }) };
}

type Fields = Readonly<Record<string, string>>;

const namesFile = (field: string) => field.endsWith("File");

function withReadableFiles(fields: Fields): Fields {
  const entries = Object.entries(fields).map(([field, value]) => {
    if (!namesFile(field)) return [field, value] as const;
    try {
      readTextFile(value);
    } catch (error) {
      throw new InvalidArgumentError((error as Error).message);
    }
    return [field, resolve(value)] as const;
  });
  return Object.fromEntries(entries);
}

/**
 * Points the fields to copies of their files in the secrets directory, from which `join` takes them to the other hosts. `secrets` has
 * the contents of those copies by name.
 */
export function withCopiedSecrets(
  archive: StarterArchive | undefined,
  pager: StarterPager | undefined,
  secretsDir: string,
) {
  const secrets: Record<string, string> = {};
  const copy = (fields: Fields, name: string): Fields => {
    const field = Object.keys(fields).find(namesFile);
    if (field === undefined) return fields;
    secrets[name] = readTextFile(fields[field] ?? "");
    return { ...fields, [field]: join(secretsDir, name) };
  };
  return {
    archive: archive?.kind === "s3" ? { ...archive, fields: copy(archive.fields, "archive-s3") } : archive,
    pager: pager && { ...pager, fields: copy(pager.fields, `on-call-${pager.kind}`) },
    secrets,
  };
}
