/**
 * A read-only view of a versioned bucket in which every object has its oldest remaining version. Object Lock protects versions, not names:
 * a deletion adds a marker and an overwrite adds a version, and both hide what was archived. Holdfast writes each name once, so the oldest
 * version is its own.
 */
import { HoldfastError } from "../../core/model/error-code.ts";
import { elementsIn, fieldIn } from "../../core/model/primitives/xml.ts";
import type { ArchiveBucket } from "../../core/model/topology.ts";
import type { ObjectInfo, Objects } from "../../ports/objects.ts";
import { byName, keyPrefix, objectInfoOf, requireProgress } from "./bucket.ts";
import type { OutagePolicy } from "./retries.ts";
import { S3Client } from "./s3-client.ts";

export class OldestVersions implements Objects {
  readonly title: string;
  readonly #client: S3Client;
  readonly #prefix: string;
  /** The ID of each listed object's oldest version, by name. */
  readonly #versions = new Map<string, string>();

  constructor(bucket: ArchiveBucket, below: string, outage?: OutagePolicy) {
    this.#client = new S3Client(bucket, outage);
    this.#prefix = keyPrefix(bucket, below);
    this.title = this.#client.title;
  }

  async list(prefix: string, signal: AbortSignal, after = ""): Promise<readonly ObjectInfo[]> {
    const what = `list the versions of ${prefix}`;
    const found = new Map<string, { readonly sight: ObjectInfo; readonly version: string }>();
    const seenPages = new Set<string>();
    let page: Record<string, string> = after === "" ? {} : { "key-marker": this.#prefix + after };
    for (;;) {
      const query = { versions: "", prefix: this.#prefix + prefix, ...page };
      const response = await this.#client.send({ what, method: "GET", query }, signal);
      const text = response.body.toString("utf8");
      if (response.status !== 200 || !text.includes("</ListVersionsResult>"))
        throw this.#client.refusal({ what }, response);
      // S3 lists the versions of a key from the newest to the oldest.
      for (const entry of elementsIn(text, "Version")) {
        const sight = objectInfoOf(entry, this.#prefix);
        if (sight && after < sight.name)
          found.set(sight.name, { sight, version: fieldIn(entry, "VersionId") });
      }
      if (fieldIn(text, "IsTruncated") !== "true") break;
      const [key, version] = [fieldIn(text, "NextKeyMarker"), fieldIn(text, "NextVersionIdMarker")];
      page = { "key-marker": key, ...(version !== "" && { "version-id-marker": version }) };
      requireProgress(seenPages, key + version, this.title, prefix);
    }
    for (const [name, { version }] of found) this.#versions.set(name, version);
    return [...found.values()].map(({ sight }) => sight).sort(byName);
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    if (!this.#versions.has(name)) await this.list(name, signal);
    const versionId = this.#versions.get(name);
    if (versionId === undefined) return null;
    const [what, key] = [`read version ${versionId} of ${name}`, this.#prefix + name];
    const response = await this.#client.send({ what, method: "GET", key, query: { versionId } }, signal);
    if (response.status === 200) return response.body;
    if (response.status === 404 && /^NoSuch(Key|Version)$/.test(response.code)) return null;
    throw this.#client.refusal({ what }, response);
  }

  async put(name: string): Promise<never> {
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_PLACE",
      `${this.title} is open read-only: ${name} was not stored`,
    );
  }

  async remove(): Promise<boolean> {
    return false;
  }
}
