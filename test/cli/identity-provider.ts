/** A real local identity provider, and a simulated browser user who logs in to it. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { Provider } from "oidc-provider";

export interface RunningProvider {
  readonly issuer: string;
  close(): void;
}

/** Accepts any login. `sre@example.com` is in the group `sre`, and the address of `new@example.com` is unverified. */
export async function startProvider(clientId: string, secret?: string): Promise<RunningProvider> {
  const server = createServer();
  await new Promise<void>((listens) => server.listen(0, "127.0.0.1", listens));
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: clientId,
        application_type: "native",
        // Like Google, it requires every client's secret, even with PKCE.
        ...(secret === undefined
          ? { token_endpoint_auth_method: "none" }
          : { token_endpoint_auth_method: "client_secret_post", client_secret: secret }),
        grant_types: ["authorization_code", "urn:ietf:params:oauth:grant-type:device_code"],
        redirect_uris: ["http://127.0.0.1/callback", "http://127.0.0.1/console/"],
      },
    ],
    features: { deviceFlow: { enabled: true }, devInteractions: { enabled: true } },
    claims: { openid: ["sub"], email: ["email", "email_verified"], groups: ["groups"] },
    cookies: { keys: ["a test"] },
    findAccount: (_: unknown, id: string) => ({
      accountId: id,
      claims: () => ({
        sub: `id of ${id}`,
        email: id,
        email_verified: id !== "new@example.com",
        groups: id === "sre@example.com" ? ["sre", "all"] : ["all"],
      }),
    }),
  });
  server.on("request", provider.callback());
  return {
    issuer,
    close() {
      server.close();
      server.closeAllConnections();
    },
  };
}

const formsMax = 20;

/** Submits each form as `login`, until a page has none. Returns that page's text. */
export async function browse(start: string, login: string): Promise<string> {
  const cookies = new Map<string, string>();
  let url = start;
  let init: RequestInit = {};
  for (let page = 0; page < formsMax; page++) {
    const cookie = [...cookies].map(([name, value]) => `${name}=${value}`).join("; ");
    const response = await fetch(url, { ...init, headers: { ...init.headers, cookie }, redirect: "manual" });
    for (const line of response.headers.getSetCookie()) {
      const [, name = "", value = ""] = /^([^=]+)=([^;]*)/.exec(line) ?? [];
      if (value === "") cookies.delete(name);
      else cookies.set(name, value);
    }
    const text = await response.text();
    const next = response.headers.get("location");
    const form = /<form[^>]*action="([^"]+)"[^>]*>([\s\S]*?)<\/form>/.exec(text);
    if (next === null && form === null) return text;
    url = new URL(next ?? form?.[1] ?? "", url).href;
    if (next !== null) {
      init = {};
      continue;
    }
    const fields = [...(form?.[2] ?? "").matchAll(/<input[^>]*name="([^"]+)"(?:[^>]*value="([^"]*)")?/g)];
    const body = new URLSearchParams(
      fields.map(([, name = "", value = ""]): [string, string] => [name, value]),
    );
    if (body.has("login")) body.set("login", login);
    if (body.has("password")) body.set("password", "x");
    init = { method: "POST", body, headers: { "content-type": "application/x-www-form-urlencoded" } };
  }
  throw new Error(`more than ${formsMax} pages, the last at ${url}`);
}
