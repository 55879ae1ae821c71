/**
 * Sends requests to the HTTP interface of a DNS provider. The credentials are read from their file each time, so new ones need no
 * restart.
 */

import { readTextFile } from "../files/text-file.ts";
import { awsKeyIn, sha256, signForAws } from "./aws-signature.ts";

export interface ProviderConfig {
  readonly kind: "route53" | "cloudflare";
  readonly credentialsFile: string;
  /** Overrides the provider's API URL. */
  readonly url?: string | undefined;
}

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body: string;
}

interface ProviderResponse {
  readonly status: number;
  readonly body: string;
}

const urls = { route53: "https://route53.amazonaws.com", cloudflare: "https://api.cloudflare.com" } as const;
/** Route 53 is one service for all regions, and its requests are signed for this one. */
const route53Region = "us-east-1";
const requestTimeoutMs = 10_000;

/**
 * Sends each request that `exchange` yields, and resumes it with the response. Rejects if the provider does
 * not respond.
 */
export async function runExchange<T>(
  provider: ProviderConfig,
  exchange: Generator<Request, T, ProviderResponse>,
): Promise<T> {
  let step = exchange.next();
  while (!step.done) step = exchange.next(await send(provider, step.value));
  return step.value;
}

async function send(provider: ProviderConfig, { method, path, body }: Request): Promise<ProviderResponse> {
  const url = new URL(path, provider.url ?? urls[provider.kind]);
  const headers = headersFor(provider, { method, url, body });
  const signal = AbortSignal.timeout(requestTimeoutMs);
  // Loaded lazily, because only edges that update records need this HTTP client.
  const { externalFetch } = await import("./external-fetch.ts");
  try {
    // A redirect would take the credentials elsewhere.
    const response = await externalFetch(url, {
      method,
      headers,
      redirect: "error",
      signal,
      ...(body !== "" && { body }),
    });
    return { status: response.status, body: await response.text() };
  } catch (error) {
    const { message, cause } = error as Error;
    const because = cause instanceof Error && cause.message !== "" ? cause.message : message;
    throw new Error(`${url.host} does not answer: ${because}`, { cause: error });
  }
}

function headersFor(
  { kind, credentialsFile }: ProviderConfig,
  request: { readonly method: string; readonly url: URL; readonly body: string },
): Readonly<Record<string, string>> {
  const text = readTextFile(credentialsFile);
  if (kind === "route53") {
    const headers = { "content-type": "application/xml" };
    const scope = { region: route53Region, service: "route53", at: new Date() };
    const payload = sha256(request.body);
    return signForAws({ ...request, ...scope, headers, payload }, awsKeyIn(text, credentialsFile));
  }
  const token = text.trim();
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new Error(`${credentialsFile} must contain an API token of Cloudflare, and nothing else`);
  return { authorization: `Bearer ${token}`, "content-type": "application/json" };
}
