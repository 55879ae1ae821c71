/** Calls the agent's API with the current user's token. */
import { type CurrentUser, lastLogoutHeader } from "../core/model/access/users.ts";
import { encodeOrigin, originHeader } from "../core/model/operations/operation.ts";
import type { Problem } from "../core/model/status.ts";

const tokenKey = "holdfast-token";
const lastLogoutKey = "holdfast-last-logout";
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
  storeToken(decoded(given));
  history.replaceState(null, "", location.pathname + location.hash.replace(/[#&]token=[^&]+/, "") || "#/now");
  return true;
}

/** An address that a user typed may have a lone %. */
export function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

export function storeToken(token: string): void {
  sessionStorage.removeItem(lastLogoutKey);
  sessionStorage.setItem(tokenKey, token.trim());
}

export function token(): string {
  return sessionStorage.getItem(tokenKey) ?? "";
}

/** Also ties this tab's token to the user's last logout, so that the next one ends this login. */
export async function fetchUser(signal: AbortSignal): Promise<CurrentUser> {
  const me = (await (await call("/v1/me", { signal })).json()) as CurrentUser;
  signal.throwIfAborted();
  if (sessionStorage.getItem(lastLogoutKey) === null)
    sessionStorage.setItem(lastLogoutKey, `${me.lastLogoutAt}`);
  return me;
}

/** Without a token the browser sends the session of a login, which no script can read. */
function credentials(): Readonly<Record<string, string>> {
  if (token() === "") return {};
  // A header cannot carry other characters, such as the curly quotes of a chat program.
  if (!/^[!-~]+$/.test(token()))
    throw new ApiError(
      401,
      "Wrong token: it contains a space or a character that no token has. Paste it without quotes.",
    );
  const lastLogout = sessionStorage.getItem(lastLogoutKey);
  return {
    authorization: `Bearer ${token()}`,
    ...(lastLogout !== null && { [lastLogoutHeader]: lastLogout }),
  };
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

/**
 * Resolves with null if the response has no body. `key` is the idempotency key. `holder` tells users of the shared token apart, so that
 * each has their own hold on a drain.
 */
export async function send<T>(
  method: "POST" | "PUT",
  path: string,
  body: unknown,
  key: string,
  holder = "",
): Promise<T> {
  const headers = {
    "content-type": "application/json",
    ...(key && { "idempotency-key": key }),
    ...(holder && { [originHeader]: encodeOrigin(`${holder}@console`) }),
  };
  const text = await (await call(path, { method, body: JSON.stringify(body), headers })).text();
  return JSON.parse(text || "null") as T;
}

export async function call(path: string, init: RequestInit): Promise<Response> {
  const headers = { ...init.headers, ...credentials() };
  const response = await fetch(path, { signal: AbortSignal.timeout(timeoutMs), ...init, headers }).catch(
    () => {
      // The browser's own message, such as "signal timed out", tells an operator nothing.
      throw new ApiError(0, `the agent at ${location.host} does not respond`);
    },
  );
  if (response.ok) return response;
  const problem = (await response.json().catch(() => null)) as Partial<Problem> | null;
  throw new ApiError(
    response.status,
    problem?.detail ?? `the agent answered ${response.status}`,
    problem?.advice ?? "",
  );
}
