/** Browser login for the console: the OpenID Connect authorization code flow with PKCE. */
import * as oidc from "openid-client";
import type { IdentityProvider } from "../../core/model/access/users.ts";
import { externalFetch } from "../../host/network/external-fetch.ts";
import type { IdentityTokens } from "./identity-provider.ts";

/** The values that the browser stores until the provider redirects it back. */
export interface LoginSecrets {
  readonly state: string;
  readonly nonce: string;
  readonly verifier: string;
}

export interface LoginClient extends Pick<IdentityProvider, "issuer" | "clientId"> {
  /** The client secret, if any. Some providers, such as Google, require one even with PKCE. */
  readonly secret?: string | null;
}

const requestedScopes = ["openid", "email", "profile", "groups"];
/** The console times out after 8 s, and one login may need several requests to the provider. */
const timeoutSeconds = 2.5;
/** Login attempts are unauthenticated, and each one calls the identity provider. */
const concurrentLoginsMax = 8;
let activeLogins = 0;

/** Runs OIDC discovery. `timeoutSeconds` applies to each request to the provider. */
export async function discoverProvider({ issuer, clientId, secret }: LoginClient, timeoutSeconds?: number) {
  const server = new URL(issuer);
  // Plain HTTP is allowed only for a provider on loopback.
  const isLoopback =
    server.protocol === "http:" && ["127.0.0.1", "[::1]", "localhost"].includes(server.hostname);
  const execute = isLoopback ? [oidc.allowInsecureRequests] : [];
  const config = await oidc.discovery(
    server,
    clientId,
    undefined,
    secret ? withSecret(secret) : oidc.None(),
    {
      execute,
      [oidc.customFetch]: externalFetch as oidc.CustomFetch,
      ...(timeoutSeconds !== undefined && { timeout: timeoutSeconds }),
    },
  );
  const { scopes_supported: supportedScopes = requestedScopes } = config.serverMetadata();
  return { config, scope: requestedScopes.filter((one) => supportedScopes.includes(one)).join(" ") };
}

/** Sends the secret in the body or in a header, whichever the provider supports. */
function withSecret(secret: string): oidc.ClientAuth {
  return (server, ...more) => {
    const isPosted = server.token_endpoint_auth_methods_supported?.includes("client_secret_post");
    const authenticate = isPosted ? oidc.ClientSecretPost(secret) : oidc.ClientSecretBasic(secret);
    return authenticate(server, ...more);
  };
}

/** Builds the authorization URL. Rejects with a user-facing message. */
export async function beginLogin(
  provider: LoginClient,
  redirectUri: string,
): Promise<{ readonly url: string; readonly secrets: LoginSecrets }> {
  return await runLoginStep(provider, async () => {
    const { config, scope } = await discoverProvider(provider, timeoutSeconds);
    const secrets = {
      state: oidc.randomState(),
      nonce: oidc.randomNonce(),
      verifier: oidc.randomPKCECodeVerifier(),
    };
    const url = oidc.buildAuthorizationUrl(config, {
      redirect_uri: redirectUri,
      scope,
      state: secrets.state,
      nonce: secrets.nonce,
      code_challenge: await oidc.calculatePKCECodeChallenge(secrets.verifier),
      code_challenge_method: "S256",
    });
    return { url: url.href, secrets };
  });
}

/** Exchanges the authorization code in `callbackQuery` for tokens. Rejects with a user-facing message. */
export async function endLogin(
  provider: LoginClient,
  redirectUri: string,
  callbackQuery: string,
  { state, nonce, verifier }: LoginSecrets,
): Promise<IdentityTokens> {
  return await runLoginStep(provider, async () => {
    const { config } = await discoverProvider(provider, timeoutSeconds);
    const callbackUrl = new URL(redirectUri);
    callbackUrl.search = callbackQuery;
    const tokens = await oidc.authorizationCodeGrant(config, callbackUrl, {
      pkceCodeVerifier: verifier,
      expectedState: state,
      expectedNonce: nonce,
    });
    if (tokens.id_token === undefined)
      throw new Error(`the provider returned no identity token for ${provider.clientId}`);
    return { idToken: tokens.id_token, accessToken: tokens.access_token };
  });
}

async function runLoginStep<T>({ issuer }: LoginClient, step: () => Promise<T>): Promise<T> {
  if (concurrentLoginsMax <= activeLogins) throw new Error("too many logins are in progress: try again");
  activeLogins++;
  try {
    return await step();
  } catch (error) {
    throw new Error(
      `the login at ${issuer} failed: ${whyLoginFailed(error)}; in an emergency run "holdfast auth break-glass --reason REASON" on an agent's host`,
    );
  } finally {
    activeLogins--;
  }
}

/** Explains a failed login, using the provider's error description (RFC 6749, 5.2) if there is one. */
export function whyLoginFailed(failure: unknown): string {
  const { message, cause } = failure as Error;
  const {
    error,
    error_description: description = error,
    status,
  } = failure as Partial<oidc.ResponseBodyError>;
  const { attribute, body } = (cause ?? {}) as {
    readonly attribute?: string;
    readonly body?: { readonly issuer?: string };
  };
  if (attribute === "issuer")
    return `the provider identifies itself as ${body?.issuer}: use exactly that as the issuer`;
  // This is undici's `Response`, so `instanceof` would not match.
  const response = (cause ?? {}) as Partial<Response>;
  if (description === undefined && response.url !== undefined && response.status !== 401)
    return `${response.url} answered with status ${response.status} and ${response.headers?.get("content-type") ?? "no content type"}: check the issuer, and whether a proxy or a firewall answers in its place`;
  const why = description ?? (cause instanceof Error ? `${message}: ${cause.message}` : message);
  // A provider that expects Basic authentication responds with a 401 challenge.
  return error === "invalid_client" || status === 401
    ? `${why}; check the client id, and whether the provider requires a secret, which belongs in login-client-secret in the secrets directory of each agent's host`
    : why;
}
