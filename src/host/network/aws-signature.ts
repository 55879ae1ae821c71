/** Signs a request for Amazon's services: AWS Signature Version 4, in headers. */
import { createHash, createHmac } from "node:crypto";

export interface AwsRequest {
  readonly method: string;
  readonly url: URL;
  /** Names in lower case; without `host`. */
  readonly headers: Readonly<Record<string, string>>;
  /** SHA-256 of the body, hexadecimal. */
  readonly payload: string;
  readonly region: string;
  readonly service: string;
  readonly at: Date;
}

export interface AwsKey {
  readonly id: string;
  readonly secret: string;
  /** The session token of temporary credentials, or "". */
  readonly sessionToken: string;
}

/** Returns the request's headers with a signature, which is valid for a few minutes. */
export function signForAws(request: AwsRequest, key: AwsKey): Readonly<Record<string, string>> {
  const { method, url, payload, region, service } = request;
  const at = request.at.toISOString().replace(/[-:]|\.\d+/g, "");
  const headers = {
    ...request.headers,
    "x-amz-date": at,
    ...(key.sessionToken !== "" && { "x-amz-security-token": key.sessionToken }),
  };
  const signed = Object.entries({ ...headers, host: url.host }).sort(([one], [other]) =>
    one < other ? -1 : 1,
  );
  const names = signed.map(([name]) => name).join(";");
  const lines = signed.map(([name, value]) => `${name}:${value}\n`).join("");
  const canonical = [method, url.pathname, queryOf(url), lines, names, payload].join("\n");
  const scope = [at.slice(0, 8), region, service, "aws4_request"];
  const signingKey = scope.reduce<string | Buffer>((sum, part) => hmac(sum, part), `AWS4${key.secret}`);
  const text = ["AWS4-HMAC-SHA256", at, scope.join("/"), sha256(canonical)].join("\n");
  const signature = hmac(signingKey, text).toString("hex");
  const authorization = `AWS4-HMAC-SHA256 Credential=${key.id}/${scope.join("/")}, SignedHeaders=${names}, Signature=${signature}`;
  return { ...headers, authorization };
}

function queryOf({ searchParams }: URL): string {
  return Array.from(searchParams, ([name, value]) => `${encode(name)}=${encode(value)}`)
    .sort()
    .join("&");
}

/** Everything but letters, digits and `-._~`. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(
    /[!'()*]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  );
}

/**
 * Reads the `default` profile of an AWS credentials file, or else the first. `file` is used in error
 * messages.
 */
export function awsKeyIn(text: string, file: string): AwsKey {
  const profiles = text.split(/^\s*\[/m);
  const profile =
    profiles.find((each) => /^\s*default\s*\]/.test(each)) ??
    profiles.find((each) => each.includes("aws_access_key_id")) ??
    "";
  const field = (name: string) =>
    new RegExp(`^[ \\t]*${name}[ \\t]*=[ \\t]*["']?([^\\s"']*)`, "m").exec(profile)?.[1] ?? "";
  const key = {
    id: field("aws_access_key_id"),
    secret: field("aws_secret_access_key"),
    sessionToken: field("aws_session_token"),
  };
  if (key.id === "" || key.secret === "")
    throw new Error(
      `${file} must contain aws_access_key_id and aws_secret_access_key, as ~/.aws/credentials does`,
    );
  return key;
}

export function sha256(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

function hmac(key: string | Buffer, text: string): Buffer {
  return createHmac("sha256", key).update(text).digest();
}
