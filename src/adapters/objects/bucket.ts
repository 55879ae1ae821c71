/** Objects in a bucket that speaks S3. */
import { setTimeout as pause } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { ArchiveBucket } from "../../core/model/topology.ts";
import { whyNotReached } from "../../host/authorities.ts";
import { awsKeyIn, signForAws } from "../../host/aws-signature.ts";
import { readTextFile } from "../../host/text-file.ts";
import { request } from "../../host/undici.ts";
import { wayOutTo } from "../../host/way-out.ts";
import type { ObjectSight, Objects } from "../../ports/objects.ts";

interface Answer {
  readonly status: number;
  readonly body: Buffer;
}

interface Question {
  readonly method: "GET" | "PUT" | "DELETE";
  /** Below the bucket; empty: the bucket itself. */
  readonly name?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly content?: Buffer;
}

/** An answer, besides the time that its content needs at `slowBytesPerSecond`. */
const answerWithinMs = 15_000;
const slowBytesPerSecond = 500_000;
/** No object is larger. */
const contentMaxBytes = 32 * 2 ** 20;
/** Of a store that is busy, or was not reached. */
const tries = 3;
const againAfterMs = 200;

const probe: Question = {
  ...{ method: "PUT", name: "probe", headers: { "if-none-match": "*" } },
  content: Buffer.from("Whether this store keeps the first of two objects with one name.\n"),
};

export class BucketObjects implements Objects {
  readonly title: string;
  readonly #place: ArchiveBucket;
  readonly #prefix: string;

  constructor(place: ArchiveBucket, below: string) {
    this.#place = place;
    this.#prefix = place.prefix === "" ? `${below}/` : `${place.prefix}/${below}/`;
    this.title = `bucket ${place.bucket} at ${new URL(place.endpoint).host}`;
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<"stored" | "there" | "differs"> {
    const question = { method: "PUT", name, headers: { "if-none-match": "*" }, content } as const;
    const { status, body } = await this.#ask(question, signal);
    if (status === 200) return "stored";
    if (status !== 412) throw this.#refusal(`store ${name}`, status, body);
    const there = await this.#ask({ method: "GET", name }, signal);
    // A key that may only write cannot compare.
    if (there.status === 403) return "there";
    if (there.status !== 200) throw this.#refusal(`read ${name}`, there.status, there.body);
    return there.body.equals(content) ? "there" : "differs";
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    const { status, body } = await this.#ask({ method: "GET", name }, signal);
    if (status === 200) return body;
    // The same status says that the bucket is gone.
    if (status === 404 && /<Code>NoSuchKey<\/Code>/.test(body.toString("latin1"))) return null;
    throw this.#refusal(`read ${name}`, status, body);
  }

  async list(prefix: string, signal: AbortSignal, from = ""): Promise<readonly ObjectSight[]> {
    const found: ObjectSight[] = [];
    for (let after: string | undefined; ; ) {
      const query = {
        "list-type": "2",
        prefix: this.#prefix + prefix,
        ...(from !== "" && { "start-after": this.#prefix + from }),
        ...(after !== undefined && { "continuation-token": after }),
      };
      const { status, body } = await this.#ask({ method: "GET", query }, signal);
      const text = body.toString("utf8");
      if (status !== 200 || !text.includes("</ListBucketResult>"))
        throw this.#refusal(`list ${prefix}`, status, body);
      for (const [, each = ""] of text.matchAll(/<Contents>([\s\S]*?)<\/Contents>/g)) {
        const name = fieldIn(each, "Key");
        if (!name.startsWith(this.#prefix)) continue;
        const [bytes, storedAt] = [Number(fieldIn(each, "Size")), Date.parse(fieldIn(each, "LastModified"))];
        found.push({ name: name.slice(this.#prefix.length), bytes, storedAt });
      }
      after = fieldIn(text, "NextContinuationToken");
      if (fieldIn(text, "IsTruncated") !== "true" || after === "") return found;
    }
  }

  /** Some stores know no conditions, and answer as if they had kept them. */
  async replaces(signal: AbortSignal): Promise<boolean> {
    await this.#ask(probe, signal);
    const { status } = await this.#ask(probe, signal);
    return status === 200;
  }

  async isWriteOnly(signal: AbortSignal): Promise<boolean> {
    const query = { "list-type": "2", prefix: `${this.#prefix}probe` };
    if ((await this.#ask({ method: "GET", query }, signal)).status !== 403) return false;
    return [200, 412].includes((await this.#ask(probe, signal)).status);
  }

  async remove(name: string, signal: AbortSignal): Promise<boolean> {
    const { status } = await this.#ask({ method: "DELETE", name }, signal);
    return status === 204 || status === 200 || status === 404;
  }

  /** Rejects if there is no answer, or the store goes on to say that it is busy. */
  async #ask(question: Question, signal: AbortSignal): Promise<Answer> {
    for (let left = tries - 1; ; left--) {
      const answer = await this.#askOnce(question, signal).catch((error: Error) => error);
      signal.throwIfAborted();
      const isBusy = answer instanceof Error || answer.status >= 500 || [409, 429].includes(answer.status);
      if (!isBusy) return answer;
      if (left === 0) {
        if (!(answer instanceof Error)) return answer;
        const because = whyNotReached(answer.cause instanceof Error ? answer.cause : answer);
        throw new HoldfastError("HOLDFAST_ARCHIVE_PLACE", `${this.title}: ${because}`, answer);
      }
      await pause(againAfterMs * 2 ** (tries - 1 - left), undefined, { signal });
    }
  }

  async #askOnce(question: Question, signal: AbortSignal): Promise<Answer> {
    const { endpoint, bucket, region, credentialsFile } = this.#place;
    const { method, name, query = {}, headers: own = {}, content = Buffer.alloc(0) } = question;
    const { url: origin, dispatcher } = wayOutTo(endpoint);
    const path = name === undefined ? "" : `/${this.#prefix}${name}`;
    const url = new URL(`${origin.replace(/\/$/, "")}/${bucket}${path}`);
    for (const [field, value] of Object.entries(query)) url.searchParams.set(field, value);
    // Beside the event loop: the agent that calls holds a lease.
    const sum = Buffer.from(await crypto.subtle.digest("SHA-256", new Uint8Array(content)));
    const payload = sum.toString("hex");
    const headers = {
      ...own,
      "x-amz-content-sha256": payload,
      // Buckets with a lock want one.
      ...(method === "PUT" && { "x-amz-checksum-sha256": sum.toString("base64") }),
    };
    const key = awsKeyIn(readTextFile(credentialsFile), credentialsFile);
    const seconds = Math.ceil((content.length || contentMaxBytes) / slowBytesPerSecond);
    const within = AbortSignal.any([signal, AbortSignal.timeout(answerWithinMs + 1000 * seconds)]);
    const answer = await request(url, {
      method,
      dispatcher,
      signal: within,
      // A store that has gone silent is not waited for as long as a slow one.
      ...(method !== "PUT" && { headersTimeout: answerWithinMs, bodyTimeout: answerWithinMs }),
      headers: signForAws({ method, url, headers, payload, region, service: "s3", at: new Date() }, key),
      ...(method === "PUT" && { body: content }),
    });
    const body = Buffer.from(await answer.body.arrayBuffer());
    const told = Number(answer.headers["content-length"] ?? body.length);
    if (told !== body.length) throw new Error(`only ${body.length} of ${told} bytes arrived`);
    return { status: answer.statusCode, body };
  }

  #refusal(what: string, status: number, body: Buffer): HoldfastError {
    const text = body.toString("utf8");
    const because = [fieldIn(text, "Code"), fieldIn(text, "Message")].filter(Boolean).join(": ");
    return new HoldfastError(
      "HOLDFAST_ARCHIVE_PLACE",
      `${this.title} does not ${what}: ${status}${because && ` (${because})`}${this.#mendFor(fieldIn(text, "Code"))}`,
    );
  }

  /** Source: Amazon S3, "List of error codes". */
  #mendFor(code: string): string {
    const { credentialsFile, region } = this.#place;
    if (/^(SignatureDoesNotMatch|InvalidAccessKeyId|ExpiredToken|InvalidToken)$/.test(code))
      return `; correct the key in ${credentialsFile}`;
    if (code === "AccessDenied") return `; allow it for the key in ${credentialsFile}`;
    if (code === "NoSuchBucket") return "; create the bucket, or correct its name in the topology";
    if (/^(AuthorizationHeaderMalformed|PermanentRedirect)$/.test(code))
      return `; the topology has the region ${region}: name that of the bucket`;
    return code === "RequestTimeTooSkewed" ? "; set the clock of this host" : "";
  }
}

function fieldIn(xml: string, name: string): string {
  const text = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1] ?? "";
  const signs: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };
  return text.replace(/&(amp|lt|gt|quot|apos);/g, (_, sign: string) => signs[sign] ?? "");
}
