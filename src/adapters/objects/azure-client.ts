/** Microsoft's client for one container of Azure Blob Storage, with Holdfast's credentials file, proxy and CAs. */
import { Readable } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { ContainerClient, IHttpClient, WebResource } from "@azure/storage-blob";
import type { ArchiveContainer } from "../../core/model/topology.ts";
import { readTextFile } from "../../host/files/text-file.ts";
import { outboundRouteTo } from "../../host/network/outbound.ts";
import { request } from "../../host/network/undici.ts";
import { responseWithinMs } from "./retries.ts";

/** Returns a function that yields the client. It reads the credentials file at each call, so a new key needs no restart. */
export function azureClient(container: ArchiveContainer): () => Promise<ContainerClient> {
  const { credentialsFile } = container;
  let current: { readonly secret: string | undefined; readonly client: Promise<ContainerClient> } | null =
    null;
  return async () => {
    const secret = credentialsFile === undefined ? undefined : readTextFile(credentialsFile).trim();
    if (current === null || current.secret !== secret)
      current = { secret, client: createClient(container, secret) };
    return current.client;
  };
}

async function createClient(
  { endpoint, account, container, credentialsFile, clientId }: ArchiveContainer,
  secret: string | undefined,
): Promise<ContainerClient> {
  const { ContainerClient, StorageSharedKeyCredential } = await import("@azure/storage-blob");
  const url = `${endpoint.replace(/\/$/, "")}/${container}`;
  const options = { httpClient, retryOptions: { maxTries: 1 }, additionalPolicies: [pinnedVersion] };
  if (secret === undefined) {
    const { ManagedIdentityCredential } = await import("@azure/identity");
    return new ContainerClient(url, new ManagedIdentityCredential(clientId ? { clientId } : {}), options);
  }
  if (/^[A-Za-z\d+/]{86}==$/.test(secret))
    return new ContainerClient(url, new StorageSharedKeyCredential(account, secret), options);
  const token = secret.replace(/^\?/, "");
  if (/^\w+=[^\s?;]+$/.test(token) && new URLSearchParams(token).has("sig"))
    return new ContainerClient(`${url}?${token}`, undefined, options);
  throw new Error(
    `${credentialsFile} must contain only an access key (88 characters) or a SAS token (sp=...&sig=...), not a connection string or a URL`,
  );
}

/** The library sends its newest API version, which reaches Azure's regions one by one. This one has `startFrom`, which listings need. */
const pinnedVersion = {
  position: "perCall",
  policy: {
    name: "pinnedVersion",
    sendRequest<Request extends Pick<WebResource, "headers">>(
      asked: Request,
      next: (asked: Request) => Promise<unknown>,
    ) {
      asked.headers.set("x-ms-version", "2026-02-06");
      return next(asked);
    },
  },
};

/** The library's own transport ignores the host's CAs, and would pass on a truncated body. */
const httpClient: IHttpClient = {
  async sendRequest(asked) {
    const { url, dispatcher } = outboundRouteTo(asked.url);
    const response = await request(url, {
      method: asked.method,
      dispatcher,
      headers: asked.headers.rawHeaders(),
      signal: asked.abortSignal as AbortSignal,
      // An unresponsive store times out sooner than a slow one.
      ...(asked.body
        ? { body: asked.body }
        : { headersTimeout: responseWithinMs, bodyTimeout: responseWithinMs }),
    });
    const body = Buffer.from(await response.body.arrayBuffer());
    // undici reuses a connection only from the next turn on.
    await nextTurn();
    const headers = asked.headers.clone();
    for (const name of headers.headerNames()) headers.remove(name);
    for (const [name, value] of Object.entries(response.headers)) headers.set(name, String(value));
    const status = response.statusCode;
    // Infinity stands for every status.
    const content = [status, Number.POSITIVE_INFINITY].some((code) =>
      asked.streamResponseStatusCodes?.has(code),
    )
      ? { readableStreamBody: Readable.from([body], { objectMode: false }) }
      : { bodyAsText: body.toString("utf8") };
    return { request: asked, status, headers, ...content };
  },
};
