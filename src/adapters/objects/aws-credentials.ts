/** Credentials for AWS: from a file that the topology names, or else from the AWS SDK's default chain. */
import type { Readable } from "node:stream";
import { readTextFile } from "../../host/files/text-file.ts";
import { type AwsKey, awsKeyIn } from "../../host/network/aws-signature.ts";
import { outboundRouteTo } from "../../host/network/outbound.ts";
import { request } from "../../host/network/undici.ts";

export interface AwsCredentials {
  /** For messages: `the key in FILE`, or the name of the chain. */
  readonly title: string;
  get(): Promise<AwsKey>;
  /** Discards cached credentials that the service has called expired. */
  invalidate(): void;
}

/** `file`: read at each request, so a new key needs no restart. `region`: whose STS endpoint issues credentials for a role. */
export function awsCredentials(file: string | undefined, region: string): AwsCredentials {
  if (file !== undefined)
    return {
      title: `the key in ${file}`,
      get: async () => awsKeyIn(readTextFile(file), file),
      invalidate: () => undefined,
    };
  let chain: ReturnType<typeof loadChain> | null = null;
  return {
    title: "the credentials of the AWS default chain",
    async get() {
      chain ??= loadChain(region);
      try {
        const { accessKeyId, secretAccessKey, sessionToken = "" } = await (await chain)();
        return { id: accessKeyId, secret: secretAccessKey, sessionToken };
      } catch (error) {
        chain = null;
        throw new Error(
          `no credentialsFile is set, and the AWS default chain has no credentials (${(error as Error).message}): give this host a role, or set credentialsFile`,
        );
      }
    },
    invalidate() {
      chain = null;
    },
  };
}

/** The SDK is loaded only here. It caches credentials, and renews them before they expire. */
async function loadChain(region: string) {
  const { defaultProvider } = await import("@aws-sdk/credential-provider-node");
  return defaultProvider({ clientConfig: { region, requestHandler: { handle } }, ignoreCache: true });
}

interface SdkRequest {
  readonly method: string;
  readonly protocol: string;
  readonly hostname: string;
  readonly port?: number;
  readonly path: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers: Record<string, string>;
  readonly body?: string | Uint8Array | Readable;
}

const stsWithinMs = 15_000;

/** Sends the SDK's requests to STS through this host's proxy, with its CAs and a deadline. The SDK's own handler has none of these. */
async function handle({ method, protocol, hostname, port, path, query, headers, body }: SdkRequest) {
  const target = new URL(`${protocol}//${hostname}${port ? `:${port}` : ""}${path}`);
  target.search = new URLSearchParams(query).toString();
  const { url, dispatcher } = outboundRouteTo(target);
  const signal = AbortSignal.timeout(stsWithinMs);
  const response = await request(url, { method, headers, body: body ?? null, dispatcher, signal });
  return { response: { statusCode: response.statusCode, headers: response.headers, body: response.body } };
}
