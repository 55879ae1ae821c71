/** Authenticates the user through the identity provider, or by a token. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { CurrentUser, IdentityProvider } from "../core/model/access/users.ts";
import { apiGet, call, send, storeToken, token } from "./api-client.ts";
import { connect } from "./feed.ts";
import { html } from "./html.ts";
import { useQuery } from "./use-query.ts";

/** The agent asks the provider several times. */
const loginTimeoutMs = 20_000;
/** Stores the page that the user was on before the login. */
const placeKey = "holdfast-place";

/**
 * Returns the identity provider's response and removes it from the URL. Returns an empty string if the
 * browser has not just returned from the provider.
 */
export function consumeLoginResponse(): string {
  const { search, pathname } = location;
  const given = new URLSearchParams(search);
  if (!given.has("state") || !(given.has("code") || given.has("error"))) return "";
  history.replaceState(null, "", pathname + (sessionStorage.getItem(placeKey) ?? "#/now"));
  return search;
}

/** Resolves with why the login failed, or an empty string on success. */
export async function endLogin(response: string): Promise<string> {
  try {
    const signal = AbortSignal.timeout(loginTimeoutMs);
    const headers = { "content-type": "application/json" };
    await call("/v1/login/end", {
      method: "POST",
      body: JSON.stringify({ answer: response }),
      headers,
      signal,
    });
    return "";
  } catch (error) {
    return (error as Error).message;
  }
}

/** `refusal` says why access was denied. It is empty if there was neither a token nor a login. */
export function LoginPage({ refusal }: { readonly refusal: string }): VNode {
  // Without a provider, a token still works.
  const provider = useQuery<{ readonly provider: IdentityProvider | null }>("/v1/login").answer?.provider;
  const [problem, setProblem] = useState("");
  const enter = (event: Event) => {
    event.preventDefault();
    storeToken(new FormData(event.target as HTMLFormElement).get("token") as string);
    connect();
  };
  const logIn = async () => {
    setProblem("");
    try {
      storeToken("");
      const { url } = await send<{ readonly url: string }>("POST", "/v1/login/begin", {});
      sessionStorage.setItem(placeKey, location.hash);
      location.assign(url);
    } catch (error) {
      setProblem((error as Error).message);
    }
  };
  return html`<section class="card entry">
    <h1>${refusal ? "The agent refused your login" : "Log in to see this installation"}</h1>
    ${refusal && html`<p class="bad" role="alert">${refusal}</p>`}
    ${
      provider &&
      html`<p class="buttons"><button class="main" onClick=${logIn}>Log in at ${new URL(provider.issuer).host}</button></p>
        ${problem && html`<p class="bad" role="alert">${problem}</p>`}
        <h2>Or with a token</h2>`
    }
    <form onSubmit=${enter}>
      <p>Where you have a token already, "holdfast console" prints the address of this page with the token in it. In an emergency, "holdfast auth break-glass" on a host of an agent gives you one.</p>
      <label>Token <input name="token" type="password" required autofocus autocomplete="current-password" /></label>
      <p class="buttons"><button class=${provider ? "" : "main"}>Open</button></p>
    </form>
  </section>`;
}

/** Caches the user of the last token. An empty token stands for a login session. */
let known: { readonly token: string; readonly me: Promise<CurrentUser | null> } | null = null;

/** Returns null for the processes' shared token, or if the agent has no users. */
export function useMe(): CurrentUser | null {
  const [me, setMe] = useState<CurrentUser | null>(null);
  useEffect(() => {
    if (known?.token !== token())
      known = { token: token(), me: apiGet<CurrentUser>("/v1/me").catch(() => null) };
    void known.me.then((found) => setMe(found?.how === "shared-token" ? null : found));
  }, []);
  return me;
}

/** Shows the user's name, and a logout button for a login session. */
export function UserMenu(): VNode | null {
  const me = useMe();
  if (me === null) return null;
  const leave = async () => {
    await call("/v1/logout", { method: "POST" }).catch(() => undefined);
    location.reload();
  };
  return html`<span class="person" title=${me.role}>${me.name}
    ${token() === "" && html`<button class="small" onClick=${leave}>Log out</button>`}</span>`;
}
