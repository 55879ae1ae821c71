/** Objects in an S3 bucket. */
import { posix } from "node:path";
import { HoldfastError } from "../../core/model/error-code.ts";
import { elementsIn, fieldIn } from "../../core/model/primitives/xml.ts";
import type { ArchiveBucket } from "../../core/model/topology.ts";
import type { ObjectInfo, Objects } from "../../ports/objects.ts";
import { inFlightMax, type OutagePolicy } from "./retries.ts";
import { S3Client, type S3Response } from "./s3-client.ts";

const probe = Buffer.from("Whether this store keeps the first of two objects with one name.\n");

/** Whether a write was refused only because the object exists. The code is Google's. */
const exists = ({ status, code }: S3Response) => status === 412 || code === "RetentionPolicyNotMet";

/** The key prefix of a data store's objects. A URL's path loses `./`, so the query of a listing must too. */
export const keyPrefix = ({ prefix }: Pick<ArchiveBucket, "prefix">, below: string) =>
  `${posix.join(prefix, below)}/`;

export class BucketObjects implements Objects {
  readonly title: string;
  readonly uploadsMax = inFlightMax;
  readonly #client: S3Client;
  readonly #prefix: string;
  /** Whether the store supports `If-None-Match`. Null until it has been probed. */
  #isConditional: boolean | null = null;

  constructor(bucket: ArchiveBucket, below: string, outage?: OutagePolicy) {
    this.#client = new S3Client(bucket, outage);
    this.#prefix = keyPrefix(bucket, below);
    this.title = this.#client.title;
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<"stored" | "there" | "differs"> {
    // Probe with a small object, because a store that refuses the condition may reset the connection in the
    // middle of a large one.
    const isConditional = this.#isConditional ?? !(await this.replaces(signal));
    if (!isConditional) {
      const found = await this.#compare(name, content, signal);
      if (found === "there" || found === "differs") return found;
    }
    const response = await this.#put(name, content, isConditional, signal);
    if (response.status === 200) return "stored";
    // A key that may only write cannot compare.
    const found = exists(response) ? await this.#compare(name, content, signal) : "absent";
    if (found !== "absent") return found === "forbidden" ? "there" : found;
    this.#isConditional = null;
    throw this.#client.refusal({ what: `store ${name}` }, response);
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    const response = await this.#get(name, signal);
    // S3 says 403 instead of 404 to a key that may list only below a prefix.
    const listed = response.status === 403 ? await this.list(name, signal).catch(() => null) : null;
    return listed?.every((one) => one.name !== name) ? null : this.#contentOf(name, response);
  }

  async list(prefix: string, signal: AbortSignal, after = ""): Promise<readonly ObjectInfo[]> {
    const what = `list ${prefix}`;
    const found: ObjectInfo[] = [];
    let isInOrder = true;
    const seenPages = new Set<string>();
    let page: Record<string, string> = after === "" ? {} : { "start-after": this.#prefix + after };
    for (;;) {
      const query = { "list-type": "2", prefix: this.#prefix + prefix, ...page };
      const response = await this.#client.send({ what, method: "GET", query }, signal);
      const text = response.body.toString("utf8");
      if (response.status !== 200 || !text.includes("</ListBucketResult>"))
        throw this.#client.refusal({ what }, response);
      const entries = elementsIn(text, "Contents");
      for (const entry of entries) {
        const info = objectInfoOf(entry, this.#prefix);
        if (!info?.name.startsWith(prefix) || info.name <= after) continue;
        isInOrder &&= (found.at(-1)?.name ?? "") < info.name;
        found.push(info);
      }
      // Only a store that differs from S3 needs the sort, which blocks the event loop.
      if (fieldIn(text, "IsTruncated") !== "true")
        return isInOrder ? found : [...new Map(found.map((one) => [one.name, one])).values()].sort(byName);
      // A store that knows only the first version of the listing sends no token, and continues after `marker`.
      const [token, last] = [fieldIn(text, "NextContinuationToken"), fieldIn(entries.at(-1) ?? "", "Key")];
      page = token === "" ? { marker: last, "start-after": last } : { "continuation-token": token };
      requireProgress(seenPages, token || last, this.title, prefix);
    }
  }

  /** Some stores ignore the condition, and others refuse it. There `put` reads before it writes, which is not atomic. */
  async replaces(signal: AbortSignal): Promise<boolean> {
    const first = await this.#put("probe", probe, true, signal);
    const second = first.status === 200 ? await this.#put("probe", probe, true, signal) : first;
    // Only 412 is proof. Google ignores the header, and refuses the second write with 403 under a retention policy.
    this.#isConditional = second.status === 412;
    return !this.#isConditional;
  }

  async isWriteOnly(signal: AbortSignal): Promise<boolean> {
    const query = { "list-type": "2", prefix: `${this.#prefix}probe` };
    const listed = await this.#client.send({ what: "list probe", method: "GET", query }, signal);
    if (listed.status !== 403) return false;
    const isConditional = this.#isConditional ?? !(await this.replaces(signal));
    const response = await this.#put("probe", probe, isConditional, signal);
    return response.status === 200 || exists(response);
  }

  /** With versioning or Object Lock this adds a delete marker. The data stays until a lifecycle rule for noncurrent versions removes it. */
  async remove(name: string, signal: AbortSignal): Promise<boolean> {
    const key = this.#prefix + name;
    const { status } = await this.#client.send({ what: `remove ${name}`, method: "DELETE", key }, signal);
    return status === 204 || status === 200 || status === 404;
  }

  #put(name: string, content: Buffer, isConditional: boolean, signal: AbortSignal): Promise<S3Response> {
    const [key, headers] = [this.#prefix + name, isConditional ? { "if-none-match": "*" } : {}];
    return this.#client.send({ what: `store ${name}`, method: "PUT", key, headers, content }, signal);
  }

  #get(name: string, signal: AbortSignal): Promise<S3Response> {
    return this.#client.send({ what: `read ${name}`, method: "GET", key: this.#prefix + name }, signal);
  }

  #contentOf(name: string, response: S3Response): Buffer | null {
    if (response.status === 200) return response.body;
    // A missing bucket has the same status.
    if (response.status === 404 && response.code === "NoSuchKey") return null;
    throw this.#client.refusal({ what: `read ${name}` }, response);
  }

  async #compare(name: string, content: Buffer, signal: AbortSignal) {
    const response = await this.#get(name, signal);
    if (response.status === 403) return "forbidden";
    const stored = this.#contentOf(name, response);
    if (stored === null) return "absent";
    return stored.equals(content) ? "there" : "differs";
  }
}

/**
 * Parses a listing entry. Returns null if it is outside `prefix`, or is a directory marker from a console or
 * gateway.
 */
export function objectInfoOf(entry: string, prefix: string): ObjectInfo | null {
  const key = fieldIn(entry, "Key");
  if (!key.startsWith(prefix) || key.endsWith("/")) return null;
  const [bytes, storedAt] = [Number(fieldIn(entry, "Size")), Date.parse(fieldIn(entry, "LastModified"))];
  return { name: key.slice(prefix.length), bytes, storedAt };
}

export const byName = (a: ObjectInfo, b: ObjectInfo) => (a.name < b.name ? -1 : 1);

/** A listing that stops early must not look complete: a restore would end there. */
export function requireProgress(seen: Set<string>, page: string, title: string, prefix: string): void {
  if (page === "" || seen.has(page))
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_PLACE",
      `${title} truncates the listing of ${prefix} and does not return its next page`,
    );
  seen.add(page);
}
