/** Asks the agent's API, with the token of the person who looks. */
import type { Problem } from "../core/model/status.ts";

const tokenKey = "holdfast-token";
const timeoutMs = 8_000;

/** What the agent refused, in its own words; `status` 0: no answer. */
export class ApiError extends Error {
  readonly status: number;
  readonly advice: string;

  constructor(status: number, message: string, advice = "") {
    super(message);
    this.status = status;
    this.advice = advice;
  }
}

/** `holdfast console` hands the token over behind the `#`, which browsers never send. False: it is not there. */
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

/** For what is asked again and again. An answer that says the same as the last one is that very object, and is not parsed. */
export function cachedGet<T>(path: string): () => Promise<T> {
  let last: { readonly text: string; readonly answer: T } | null = null;
  return async () => {
    const text = await (await call(path, {})).text();
    if (last?.text !== text) last = { text, answer: JSON.parse(text) as T };
    return last.answer;
  };
}

/** null: the agent had nothing to answer. `key`: the same key is done once, however often it is sent. */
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
