/** Calls the agent's API with the current user's token. */
import type { Problem } from "../core/model/status.ts";

const tokenKey = "holdfast-token";
const timeoutMs = 8_000;

/** A refusal with the agent's own message. A `status` of 0 means no response. */
export class ApiError extends Error {
  readonly status: number;
  readonly advice: string;

  constructor(status: number, message: string, advice = "") {
    super(message);
    this.status = status;
    this.advice = advice;
  }
}

/**
 * `holdfast console` hands the token over behind the `#`, which browsers never send. Returns false if the URL
 * has none.
 */
export function consumeUrlToken(): boolean {
  const given = /[#&]token=([^&]+)/.exec(location.hash)?.[1];
  if (given === undefined) return false;
  storeToken(decodeURIComponent(given));
  history.replaceState(null, "", location.pathname + location.hash.replace(/[#&]token=[^&]+/, "") || "#/now");
  return true;
}

export function storeToken(token: string): void {
  sessionStorage.setItem(tokenKey, token.trim());
}

export function token(): string {
  return sessionStorage.getItem(tokenKey) ?? "";
}

export async function apiGet<T>(path: string): Promise<T> {
  return (await call(path, {})).json() as Promise<T>;
}

/** For polled paths. An unchanged response is not parsed, and yields the same object as before. */
export function cachedGet<T>(path: string): () => Promise<T> {
  let last: { readonly text: string; readonly answer: T } | null = null;
  return async () => {
    const text = await (await call(path, {})).text();
    if (last?.text !== text) last = { text, answer: JSON.parse(text) as T };
    return last.answer;
  };
}

/** Resolves with null if the response has no body. `key` is the idempotency key. */
export async function send<T>(method: "POST" | "PUT", path: string, body: unknown, key?: string): Promise<T> {
  const headers = { "content-type": "application/json", ...(key && { "idempotency-key": key }) };
  const text = await (await call(path, { method, body: JSON.stringify(body), headers })).text();
  return JSON.parse(text || "null") as T;
}

export async function call(path: string, init: RequestInit): Promise<Response> {
  let response: Response;
  try {
    response = await fetch(path, {
      signal: AbortSignal.timeout(timeoutMs),
      ...init,
      // Without a token the browser sends the session of a login, which no script can read.
      headers: { ...init.headers, ...(token() !== "" && { authorization: `Bearer ${token()}` }) },
    });
  } catch (error) {
    throw new ApiError(0, `the agent at ${location.host} does not answer: ${(error as Error).message}`);
  }
  if (response.ok) return response;
  const problem = (await response.json().catch(() => null)) as Partial<Problem> | null;
  throw new ApiError(
    response.status,
    problem?.detail ?? `the agent answered ${response.status}`,
    problem?.advice ?? "",
  );
}
