/** Logs a person in at the identity provider through the console: OpenID Connect, authorization code with PKCE. */
import * as oidc from "openid-client";
import type { IdentityProvider } from "../../core/model/access/users.ts";
import { externalFetch } from "../../host/network/external-fetch.ts";
import type { IdentityTokens } from "./identity-provider.ts";

/** What the browser keeps until it comes back from the provider. */
export interface LoginSecrets {
  readonly state: string;
  readonly nonce: string;
  readonly verifier: string;
}

export interface LoginClient extends Pick<IdentityProvider, "issuer" | "clientId"> {
  /** Some providers, such as Google, want one of every client, also with PKCE. Absent or null: none. */
  readonly secret?: string | null;
}

const wanted = ["openid", "email", "profile", "groups"];
/** The page waits for 8 s, and an agent may ask the provider several times. */
const answerS = 2.5;
/** Anybody may try, and each asks the identity provider. */
const askingMax = 8;
let asking = 0;

/** `answerS`: how long the provider may take for each answer. */
export async function findProvider({ issuer, clientId, secret }: LoginClient, answerS?: number) {
  const server = new URL(issuer);
  // Only a provider on this machine may be asked without TLS.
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

/** In the form that the provider takes: not every one takes both. */
function withSecret(secret: string): oidc.ClientAuth {
  return (server, ...more) => {
    const isPosted = server.token_endpoint_auth_methods_supported?.includes("client_secret_post");
    const prove = isPosted ? oidc.ClientSecretPost(secret) : oidc.ClientSecretBasic(secret);
    return prove(server, ...more);
  };
}

/** `back`: where the provider sends the browser afterwards. Rejects with a sentence for people. */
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

/** `answer`: the query with which the browser came back. Rejects with a sentence for people. */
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

/** In the provider's own words (RFC 6749, 5.2), where it has given any. */
export function whyLoginFailed(failure: unknown): string {
  const { message, cause } = failure as Error;
  const { error, error_description: told = error, status } = failure as Partial<oidc.ResponseBodyError>;
  const { attribute, body } = (cause ?? {}) as {
    readonly attribute?: string;
    readonly body?: { readonly issuer?: string };
  };
  if (attribute === "issuer")
    return `the provider identifies itself as ${body?.issuer}: use exactly that as the issuer`;
  // Of undici, so not Node's own `Response`.
  const answer = (cause ?? {}) as Partial<Response>;
  if (told === undefined && answer.url !== undefined && answer.status !== 401)
    return `${answer.url} answered with status ${answer.status} and ${answer.headers?.get("content-type") ?? "no content type"}: check the issuer, and whether a proxy or a firewall answers in its place`;
  const why = told ?? (cause instanceof Error ? `${message}: ${cause.message}` : message);
  // A provider that wants the secret in a header refuses with a header.
  return error === "invalid_client" || status === 401
    ? `${why}; check the client id, and whether the provider requires a secret, which belongs in login-client-secret in the secrets directory of each agent's host`
    : why;
}
