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

const wanted = ["openid", "email", "profile", "groups"];
/** The console times out after 8 s, and one login may need several requests to the provider. */
const answerS = 2.5;
/** Login attempts are unauthenticated, and each one calls the identity provider. */
const askingMax = 8;
let asking = 0;

/** Runs OIDC discovery. `timeoutSeconds` applies to each request to the provider. */
export async function findProvider({ issuer, clientId, secret }: LoginClient, answerS?: number) {
  const server = new URL(issuer);
  // Plain HTTP is allowed only for a provider on loopback.
  const isHere = server.protocol === "http:" && ["127.0.0.1", "[::1]", "localhost"].includes(server.hostname);
  const execute = isHere ? [oidc.allowInsecureRequests] : [];
  const config = await oidc.discovery(
    server,
    clientId,
    undefined,
    secret ? withSecret(secret) : oidc.None(),
    {
      execute,
      [oidc.customFetch]: externalFetch as oidc.CustomFetch,
      ...(answerS !== undefined && { timeout: answerS }),
    },
  );
  const { scopes_supported: known = wanted } = config.serverMetadata();
  return { config, scope: wanted.filter((one) => known.includes(one)).join(" ") };
}

/** Sends the secret in the body or in a header, whichever the provider supports. */
function withSecret(secret: string): oidc.ClientAuth {
  return (server, ...more) => {
    const isPosted = server.token_endpoint_auth_methods_supported?.includes("client_secret_post");
    const prove = isPosted ? oidc.ClientSecretPost(secret) : oidc.ClientSecretBasic(secret);
    return prove(server, ...more);
  };
}

/** Builds the authorization URL. Rejects with a user-facing message. */
export async function beginLogin(
  provider: LoginClient,
  back: string,
): Promise<{ readonly url: string; readonly secrets: LoginSecrets }> {
  return await saying(provider, async () => {
    const { config, scope } = await findProvider(provider, answerS);
    const secrets = {
      state: oidc.randomState(),
      nonce: oidc.randomNonce(),
      verifier: oidc.randomPKCECodeVerifier(),
    };
    const url = oidc.buildAuthorizationUrl(config, {
      redirect_uri: back,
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
  back: string,
  answer: string,
  { state, nonce, verifier }: LoginSecrets,
): Promise<IdentityTokens> {
  return await saying(provider, async () => {
    const { config } = await findProvider(provider, answerS);
    const came = new URL(back);
    came.search = answer;
    const tokens = await oidc.authorizationCodeGrant(config, came, {
      pkceCodeVerifier: verifier,
      expectedState: state,
      expectedNonce: nonce,
    });
    if (tokens.id_token === undefined)
      throw new Error(`the provider returned no identity token for ${provider.clientId}`);
    return { idToken: tokens.id_token, accessToken: tokens.access_token };
  });
}

async function saying<T>({ issuer }: LoginClient, act: () => Promise<T>): Promise<T> {
  if (askingMax <= asking) throw new Error("too many logins are in progress: try again");
  asking++;
  try {
    return await act();
  } catch (error) {
    throw new Error(
      `the login at ${issuer} failed: ${whyLoginFailed(error)}; in an emergency run "holdfast auth break-glass --reason REASON" on an agent's host`,
    );
  } finally {
    asking--;
  }
}

/** Explains a failed login, using the provider's error description (RFC 6749, 5.2) if there is one. */
export function whyLoginFailed(failure: unknown): string {
  const { message, cause } = failure as Error;
  const { error, error_description: told = error, status } = failure as Partial<oidc.ResponseBodyError>;
  const { attribute, body } = (cause ?? {}) as {
    readonly attribute?: string;
    readonly body?: { readonly issuer?: string };
  };
  if (attribute === "issuer")
    return `the provider identifies itself as ${body?.issuer}: use exactly that as the issuer`;
  // This is undici's `Response`, so `instanceof` would not match.
  const answer = (cause ?? {}) as Partial<Response>;
  if (told === undefined && answer.url !== undefined && answer.status !== 401)
    return `${answer.url} answered with status ${answer.status} and ${answer.headers?.get("content-type") ?? "no content type"}: check the issuer, and whether a proxy or a firewall answers in its place`;
  const why = told ?? (cause instanceof Error ? `${message}: ${cause.message}` : message);
  // A provider that expects Basic authentication responds with a 401 challenge.
  return error === "invalid_client" || status === 401
    ? `${why}; check the client id, and whether the provider requires a secret, which belongs in login-client-secret in the secrets directory of each agent's host`
    : why;
}
