/**
 * Stores a console user's session in an HttpOnly cookie.
 *
 * - COOKIE-1. A cookie can carry only a user's session, never the shared token.
 * - A mutating request must come from this agent's origin. SameSite is not enough, because browsers treat all
 *   ports of a host as one site.
 */
import type { Context } from "hono";
import { deleteCookie, getCookie, setCookie } from "hono/cookie";
import { sessionPrefix } from "../../core/model/access/users.ts";
import type { LoginSecrets } from "../../features/auth/browser-login.ts";

/** Leaves time to enter a password and a second factor. */
const loginTimeoutSeconds = 600;
const loginPath = "/v1/login";

/** Returns the console's URL if the request is same-origin, and otherwise null. */
export function consoleUrlOf(c: Context): string | null {
  const origin = c.req.header("origin") ?? "";
  const isSameOrigin = URL.canParse(origin) && new URL(origin).host === c.req.header("host");
  return isSameOrigin ? `${origin}/console/` : null;
}

/** Returns the session token, unless it is missing or the request fails the origin check. */
export function sessionOf(c: Context): string | undefined {
  const token = getCookie(c, cookieName(c, "session"));
  if (!token?.startsWith(sessionPrefix)) return undefined;
  const isSafe = c.req.method === "GET" || c.req.method === "HEAD";
  return isSafe || consoleUrlOf(c) !== null ? token : undefined;
}

export function setSessionCookie(c: Context, token: string, forMs: number): void {
  setCookie(c, cookieName(c, "session"), token, {
    ...cookieOptions(c),
    path: "/",
    maxAge: Math.floor(forMs / 1000),
  });
}

export function clearSessionCookie(c: Context): void {
  deleteCookie(c, cookieName(c, "session"), { ...cookieOptions(c), path: "/" });
}

/** Binds a login to the browser that started it. */
export function setLoginCookie(c: Context, secrets: LoginSecrets): void {
  const value = Buffer.from(JSON.stringify(secrets)).toString("base64url");
  setCookie(c, cookieName(c, "login"), value, {
    ...cookieOptions(c),
    path: loginPath,
    maxAge: loginTimeoutSeconds,
  });
}

/** Reads and deletes the login cookie. Returns null if it is missing or has expired. */
export function consumeLoginCookie(c: Context): LoginSecrets | null {
  const value = getCookie(c, cookieName(c, "login"));
  deleteCookie(c, cookieName(c, "login"), { ...cookieOptions(c), path: loginPath });
  try {
    const { state, nonce, verifier } = JSON.parse(Buffer.from(value ?? "", "base64url").toString());
    return { state: String(state), nonce: String(nonce), verifier: String(verifier) };
  } catch {
    return null;
  }
}

/** Browsers send a cookie to all ports of a host, where other agents may be, or tunnels to other installations. */
function cookieName(c: Context, what: "session" | "login"): string {
  const port = /:(\d+)$/.exec(c.req.header("host") ?? "")?.[1] ?? "";
  return `holdfast-${what}${port && `-${port}`}`;
}

function cookieOptions(c: Context) {
  const secure = (c.req.header("origin") ?? "").startsWith("https:");
  return { httpOnly: true, sameSite: "Strict", secure } as const;
}
