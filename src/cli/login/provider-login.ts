/** CLI login with OpenID Connect, through the device flow or a local browser. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import * as oidc from "openid-client";
import type { PublicProvider } from "../../core/model/access/users.ts";
import { discoverProvider, type LoginSecrets } from "../../features/auth/browser-login.ts";

export interface ProviderLogin extends PublicProvider {
  /**
   * `code` is the device flow, for terminals without a browser. `browser` needs one on this machine. Null
   * picks the first that the provider supports.
   */
  readonly how: "code" | "browser" | null;
  readonly report: (text: string) => void;
}

/** The credentials that an agent exchanges for a session. */
export type ProviderTokens =
  | { readonly idToken: string; readonly accessToken: string }
  | ({ readonly answer: string; readonly back: string } & LoginSecrets);

/** Leaves time to enter a password and a second factor. */
const browserMs = 300_000;

/** Rejects with the provider's reason. */
export async function logInAtProvider(login: ProviderLogin): Promise<ProviderTokens> {
  const { issuer, clientId, report } = login;
  const { config, scope } = await discoverProvider({ issuer, clientId });
  const { device_authorization_endpoint } = config.serverMetadata();
  const supportsDeviceFlow = device_authorization_endpoint !== undefined && !login.hasSecret;
  const how = login.how ?? (supportsDeviceFlow ? "code" : "browser");
  if (how === "code") return tokensIn(await deviceFlow(config, scope, report), login);
  const { back, ...secrets } = await browserFlow(config, scope, report);
  if (login.hasSecret) return { ...secrets, answer: back.search, back: `${back.origin}${back.pathname}` };
  const { state, nonce, verifier } = secrets;
  const expected = { expectedState: state, expectedNonce: nonce, pkceCodeVerifier: verifier };
  return tokensIn(await oidc.authorizationCodeGrant(config, back, expected), login);
}

function tokensIn(response: oidc.TokenEndpointResponse, { issuer, clientId }: ProviderLogin): ProviderTokens {
  if (response.id_token === undefined) throw new Error(`${issuer} gave no identity token for ${clientId}`);
  return { idToken: response.id_token, accessToken: response.access_token };
}

async function deviceFlow(config: oidc.Configuration, scope: string, report: ProviderLogin["report"]) {
  const authorization = await oidc.initiateDeviceAuthorization(config, { scope });
  const { verification_uri, verification_uri_complete, user_code } = authorization;
  const direct = verification_uri_complete ? `, or open ${verification_uri_complete}` : "";
  report(`Open ${verification_uri} and enter ${user_code}${direct}`);
  return await oidc.pollDeviceAuthorizationGrant(config, authorization);
}

async function browserFlow(config: oidc.Configuration, scope: string, report: ProviderLogin["report"]) {
  const verifier = oidc.randomPKCECodeVerifier();
  const state = oidc.randomState();
  const nonce = oidc.randomNonce();
  const server = createServer();
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject).listen(0, "127.0.0.1", resolve);
  });
  const { port } = server.address() as AddressInfo;
  const redirect_uri = `http://127.0.0.1:${port}/callback`;
  const url = oidc.buildAuthorizationUrl(config, {
    redirect_uri,
    scope,
    state,
    nonce,
    code_challenge: await oidc.calculatePKCECodeChallenge(verifier),
    code_challenge_method: "S256",
  });
  report(`Open ${url.href}`);
  try {
    const back = await new Promise<URL>((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error("no login completed within 5 minutes")), browserMs);
      server.on("request", (request, response) => {
        const requestUrl = new URL(request.url ?? "/", redirect_uri);
        const isCallback = requestUrl.pathname === "/callback";
        response.writeHead(isCallback ? 200 : 404, { "content-type": "text/plain", connection: "close" });
        response.end(isCallback ? "You can close this page and go back to the terminal.\n" : "");
        if (!isCallback) return;
        clearTimeout(timer);
        resolve(requestUrl);
      });
    });
    return { back, state, nonce, verifier };
  } finally {
    server.close();
  }
}
