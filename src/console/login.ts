/** Authenticates the user through the identity provider, or by a token. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { CurrentUser, IdentityProvider } from "../core/model/access/users.ts";
import { type ApiError, call, send, storeToken, token } from "./api-client.ts";
import { inputHandler } from "./components.ts";
import { connect, disconnect, useFeed } from "./feed.ts";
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
      const { url } = await send<{ readonly url: string }>("POST", "/v1/login/begin", {}, "");
      sessionStorage.setItem(placeKey, location.hash);
      location.assign(url);
    } catch (error) {
      setProblem((error as Error).message);
    }
  };
  return html`<section class="card entry">
    <h1>Log in to see this installation</h1>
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

/** Where this browser keeps the name of a user without an account. */
const nameKey = "holdfast-name";

/** The author of an action. The shared token names no user, so `field` then asks for the name. */
export function useAuthor(): { readonly name: string; readonly field: VNode | null } {
  const { me } = useFeed();
  const [typed, setTyped] = useState(() => localStorage.getItem(nameKey) ?? "");
  if (me !== null && me.how !== "shared-token") return { name: me.name, field: null };
  const remember = (name: string) => {
    localStorage.setItem(nameKey, name);
    setTyped(name);
  };
  const field = html`<label>Your name <input value=${typed} onInput=${inputHandler(remember)} required maxlength="100" autocomplete="username" /></label>`;
  return { name: typed.trim(), field };
}

export function UserMenu({ me }: { readonly me: CurrentUser }): VNode {
  const [problem, setProblem] = useState("");
  const leave = async () => {
    try {
      await call("/v1/logout", { method: "POST" });
      disconnect("");
    } catch (error) {
      const { status, message } = error as ApiError;
      // Only the agent can delete the cookie of an SSO session.
      if (status === 0 && token() === "") setProblem(`You are still logged in: ${message}`);
      else disconnect(`This tab is logged out, but your other sessions may still be open: ${message}`);
    }
  };
  return html`<span class="person" title=${me.role}>${me.name}
    <button class="small" onClick=${leave}>Log out</button>
    ${problem && html`<span class="bad" role="alert">${problem}</span>`}</span>`;
}
