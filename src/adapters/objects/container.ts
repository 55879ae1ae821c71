/** Objects in a container of Azure Blob Storage, as block blobs. */
import { buffer } from "node:stream/consumers";
import type { ContainerClient, RestError } from "@azure/storage-blob";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { ArchiveContainer } from "../../core/model/topology.ts";
import type { ObjectInfo, Objects } from "../../ports/objects.ts";
import { azureClient } from "./azure-client.ts";
import { byName, keyPrefix, requireProgress } from "./bucket.ts";
import { attemptTimeout, inFlightMax, type OutagePolicy, Retries } from "./retries.ts";

/** A response with an error status. */
interface Refusal {
  readonly status: number;
  /** Azure's error code, such as `BlobNotFound`, or an empty string. */
  readonly code: string;
  readonly error: HoldfastError;
  /** Whether another attempt may succeed, also with credentials that were renewed meanwhile. */
  readonly isTransient: boolean;
}

type Outcome<T> = { readonly value: T; readonly refusal?: undefined } | { readonly refusal: Refusal };

/** The library parses a page at once, and the agent that calls holds a lease. */
const blobsPerPage = 500;

/** The last two take precedence over the condition under an immutability policy, and with a SAS that may only create. */
const existsCodes = /^(BlobAlreadyExists|ConditionNotMet|BlobImmutableDueTo\w+|UnauthorizedBlobOverwrite)$/;

/** A key that was regenerated, or a token or SAS that has expired. */
const staleCodes = /^(AuthenticationFailed|InvalidAuthenticationInfo)$/;

export class ContainerObjects implements Objects {
  readonly title: string;
  readonly uploadsMax = inFlightMax;
  readonly #client: () => Promise<ContainerClient>;
  readonly #credentials: string;
  readonly #prefix: string;
  readonly #retries: Retries;

  constructor(container: ArchiveContainer, below: string, outage?: OutagePolicy) {
    const { credentialsFile, endpoint } = container;
    this.title = `container ${container.container} at ${new URL(endpoint).host}`;
    this.#client = azureClient(container);
    // Loading the library takes half a second, which an agent should not spend when it has just taken over. A request reports a failure.
    this.#client().catch(() => undefined);
    this.#credentials = credentialsFile ? `the key or SAS in ${credentialsFile}` : "the managed identity";
    this.#prefix = keyPrefix(container, below);
    this.#retries = new Retries(this.title, outage);
  }

  async put(name: string, content: Buffer, signal: AbortSignal): Promise<"stored" | "there" | "differs"> {
    const upload = (client: ContainerClient, abortSignal: AbortSignal) =>
      client
        .getBlockBlobClient(this.#prefix + name)
        .upload(content, content.length, { conditions: { ifNoneMatch: "*" }, abortSignal });
    const { refusal } = await this.#send(`store ${name}`, upload, signal, content);
    if (!refusal) return "stored";
    if (!existsCodes.test(refusal.code)) throw refusal.error;
    const stored = await this.#download(name, signal);
    if (!stored.refusal) return stored.value.equals(content) ? "there" : "differs";
    // Credentials that may only write cannot compare.
    if (stored.refusal.status === 403) return "there";
    throw stored.refusal.error;
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    const outcome = await this.#download(name, signal);
    if (!outcome.refusal) return outcome.value;
    // A missing container has the same status.
    if (outcome.refusal.code === "BlobNotFound") return null;
    throw outcome.refusal.error;
  }

  async list(prefix: string, signal: AbortSignal, after = ""): Promise<readonly ObjectInfo[]> {
    const found: ObjectInfo[] = [];
    const seenPages = new Set<string>();
    for (let token = ""; ; requireProgress(seenPages, token, this.title, prefix)) {
      const page = await this.#listPage(prefix, after, token, signal);
      if (page.refusal) throw page.refusal.error;
      for (const { name: path, properties } of page.value.segment.blobItems) {
        const name = path.slice(this.#prefix.length);
        const [bytes, storedAt] = [properties.contentLength ?? 0, properties.lastModified.getTime()];
        if (after < name && !name.endsWith("/")) found.push({ name, bytes, storedAt });
      }
      token = page.value.continuationToken ?? "";
      if (token === "") return found.sort(byName);
    }
  }

  async isWriteOnly(signal: AbortSignal): Promise<boolean> {
    if ((await this.#listPage("probe", "", "", signal)).refusal?.status !== 403) return false;
    const probe = Buffer.from("Whether these credentials may write.\n");
    const mayWrite = await this.put("probe", probe, signal).then(Boolean, () => false);
    signal.throwIfAborted();
    return mayWrite;
  }

  async remove(name: string, signal: AbortSignal): Promise<boolean> {
    const remove = (client: ContainerClient, abortSignal: AbortSignal) =>
      client.deleteBlob(this.#prefix + name, { abortSignal, deleteSnapshots: "include" });
    const { refusal } = await this.#send(`remove ${name}`, remove, signal);
    return !refusal || refusal.code === "BlobNotFound";
  }

  #download(name: string, signal: AbortSignal): Promise<Outcome<Buffer>> {
    const download = async (client: ContainerClient, abortSignal: AbortSignal) => {
      const blob = client.getBlobClient(this.#prefix + name);
      const { readableStreamBody } = await blob.download(0, undefined, { abortSignal, maxRetryRequests: 0 });
      return buffer(readableStreamBody as NodeJS.ReadableStream);
    };
    return this.#send(`read ${name}`, download, signal);
  }

  #listPage(prefix: string, after: string, continuationToken: string, signal: AbortSignal) {
    const range = {
      prefix: this.#prefix + prefix,
      ...(prefix < after && { startFrom: this.#prefix + after }),
    };
    const settings = { maxPageSize: blobsPerPage, ...(continuationToken && { continuationToken }) };
    const list = async (client: ContainerClient, abortSignal: AbortSignal) => {
      for await (const page of client.listBlobsFlat({ ...range, abortSignal }).byPage(settings)) return page;
      throw new Error("the listing has no page");
    };
    return this.#send(`list ${prefix}`, list, signal);
  }

  /** Resolves with an outcome that another attempt would not change. */
  #send<T>(
    what: string,
    call: (client: ContainerClient, signal: AbortSignal) => Promise<T>,
    signal: AbortSignal,
    content?: Buffer,
  ): Promise<Outcome<T>> {
    const attempt = async (): Promise<Outcome<T>> => {
      const within = AbortSignal.any([signal, attemptTimeout(content)]);
      const client = await this.#client();
      try {
        return { value: await untilAborted(call(client, within), within) };
      } catch (error) {
        const { statusCode: status = 0, response, message } = error as RestError;
        if (status < 300) throw error;
        const code = response?.headers.get("x-ms-error-code") ?? "";
        // The further lines have the ID and the time of the request.
        const because = [code, message.split("\n")[0]].filter(Boolean).join(": ");
        const expiry = new URL(client.url).searchParams.get("se") ?? "";
        const isExpired = status === 403 && Date.parse(expiry) <= Date.now();
        const advice = isExpired
          ? `; ${this.#credentials} expired at ${expiry}: replace it`
          : this.#adviceFor(code);
        const text = `${this.title} does not ${what}: ${status}${because && ` (${because})`}${advice}`;
        const isTransient =
          500 <= status || [408, 429].includes(status) || isExpired || staleCodes.test(code);
        return {
          refusal: { status, code, isTransient, error: new HoldfastError("HOLDFAST_ARCHIVE_PLACE", text) },
        };
      }
    };
    const transientFailure = ({ refusal }: Outcome<T>) => (refusal?.isTransient ? refusal.error : null);
    return this.#retries.run(attempt, transientFailure, signal);
  }

  #adviceFor(code: string): string {
    if (staleCodes.test(code))
      return `; correct or renew ${this.#credentials}, and check the clock of this host`;
    if (code === "AuthorizationFailure")
      return `; check ${this.#credentials}, and the firewall of the account`;
    if (code.startsWith("Authorization")) return `; allow it for ${this.#credentials}`;
    if (code === "ContainerNotFound") return "; create the container, or correct its name in the topology";
    return code === "BlobArchived"
      ? "; rehydrate the blob, and remove the rule that moved it to the archive tier"
      : "";
  }
}

/** The library's request for a token ignores the signal. */
function untilAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const stop = () => reject(signal.reason);
    if (signal.aborted) stop();
    signal.addEventListener("abort", stop, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", stop));
  });
}
