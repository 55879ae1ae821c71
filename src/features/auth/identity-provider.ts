/**
 * Verifies OpenID Connect tokens with the identity provider's keys, and extracts the user's name and groups.
 */
import { createRemoteJWKSet, customFetch, type JWTPayload, jwtVerify } from "jose";
import { z } from "zod";
import type { IdentityProvider } from "../../core/model/access/users.ts";
import { externalFetch } from "../../host/network/external-fetch.ts";
import type { Clock } from "../../ports/clock.ts";

type Timeouts = Pick<Clock, "timeout">;

export interface Claims {
  /** The value of the claim that is configured as the user name. */
  readonly name: string;
  readonly groups: readonly string[];
  /** Why the list of groups may be incomplete, or "" if it is complete. */
  readonly groupsWarning: string;
}

export interface IdentityTokens {
  readonly idToken: string;
  /** Some providers return claims such as the email address only at their userinfo endpoint. */
  readonly accessToken?: string | undefined;
}

const discoverySchema = z.object({
  issuer: z.string(),
  jwks_uri: z.url(),
  userinfo_endpoint: z.url().optional(),
});
/** Shorter than the 3 s after which the CLI considers the agent unresponsive. */
const requestTimeoutMs = 2500;
/** The allowed clock skew between the provider and this host. */
const clockToleranceS = 30;

/** Verifies the tokens and returns their claims. Rejects with a user-facing message. */
export async function claimsOf(
  clock: Timeouts,
  provider: IdentityProvider,
  tokens: IdentityTokens,
): Promise<Claims> {
  const { issuer, clientId, claim } = provider;
  if (isSignedWithSecret(tokens.idToken))
    throw new Error(
      `${issuer} signs identity tokens with the client's secret (HS256), which Holdfast cannot verify: give the client a signing key there (RS256 or ES256)`,
    );
  const { jwks_uri, userinfo_endpoint } = await fetchDiscoveryDocument(clock, issuer);
  const keys = createRemoteJWKSet(new URL(jwks_uri), {
    timeoutDuration: requestTimeoutMs,
    [customFetch]: externalFetch,
  });
  const { payload } = await jwtVerify(tokens.idToken, keys, {
    issuer,
    audience: clientId,
    requiredClaims: ["sub", "exp", "iat"],
    maxTokenAge: "10m",
    clockTolerance: clockToleranceS,
  }).catch((error: Error) => {
    throw new Error(`the identity token of ${issuer} is not accepted: ${error.message}`);
  });
  const hasAllClaims = claim in payload && "groups" in payload;
  let unsure = "";
  const userInfoClaims =
    !hasAllClaims && tokens.accessToken !== undefined && userinfo_endpoint !== undefined
      ? await fetchUserInfo(clock, userinfo_endpoint, tokens.accessToken, payload, async (signed) => {
          return (await jwtVerify(signed, keys, { issuer, audience: clientId })).payload;
        }).catch((error: Error) => {
          // The userinfo endpoint is optional. If the ID token names the user, only the groups depend on it.
          if (!(claim in payload)) throw error;
          unsure = error.message;
          return {};
        })
      : {};
  const claims: JWTPayload = { ...userInfoClaims, ...payload };
  if (!("groups" in claims) && (hasGroupOverage(claims) || claims.hasgroups === true))
    unsure = `${issuer} leaves groups out of its token because there are too many: configure it to send only the groups that are assigned to the application`;
  else if (!("groups" in claims))
    unsure ||= `groups are read only from the claim "groups", and ${issuer} sends ${Object.keys(claims).join(", ")}`;
  const name = claims[claim];
  if (typeof name !== "string" || name === "")
    throw new Error(
      `${issuer} does not send the claim "${claim}"; it sends ${Object.keys(claims).join(", ")}: to choose one, repeat "holdfast auth users provider" with --claim`,
    );
  if (claim === "email" && String(claims.email_verified) !== "true")
    throw new Error(
      `${issuer} has not verified the email address ${name}: verify it there, or repeat "holdfast auth users provider" with another --claim`,
    );
  // Some providers, such as AD FS, send a single group as a string.
  const groups = [claims.groups].flat().filter((one) => typeof one === "string");
  return { name, groups, groupsWarning: unsure };
}

/** Above 200 groups, Microsoft Entra omits them from the token and refers to its own API. */
function hasGroupOverage({ _claim_names: distributedClaims }: JWTPayload): boolean {
  return typeof distributedClaims === "object" && distributedClaims !== null && "groups" in distributedClaims;
}

/** Fetches the OIDC discovery document, and checks its issuer. */
async function fetchDiscoveryDocument(
  clock: Timeouts,
  issuer: string,
): Promise<z.infer<typeof discoverySchema>> {
  const document = discoverySchema.parse(
    JSON.parse(await getText(clock, `${issuer.replace(/\/$/, "")}/.well-known/openid-configuration`)),
  );
  if (document.issuer === issuer) return document;
  throw new Error(`${issuer} identifies itself as ${document.issuer}: use exactly that as the issuer`);
}

/** `verify` is called if the provider returns a signed JWT instead of JSON. */
async function fetchUserInfo(
  clock: Timeouts,
  endpoint: string,
  accessToken: string,
  { sub }: JWTPayload,
  verify: (signed: string) => Promise<JWTPayload>,
): Promise<JWTPayload> {
  const response = await getText(clock, endpoint, { authorization: `Bearer ${accessToken}` });
  const claims = response.startsWith("{") ? (JSON.parse(response) as JWTPayload) : await verify(response);
  if (claims?.sub !== sub) throw new Error(`${endpoint} describes a different user than the identity token`);
  return claims;
}

async function getText(
  clock: Timeouts,
  url: string,
  headers: Readonly<Record<string, string>> = {},
): Promise<string> {
  try {
    const response = await externalFetch(url, {
      headers,
      redirect: "error",
      signal: clock.timeout(requestTimeoutMs),
    });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return (await response.text()).trim();
  } catch (error) {
    const { message, cause } = error as Error;
    const why = cause instanceof Error ? cause.message : message;
    throw new Error(
      `the identity provider does not answer at ${url}: ${why}; in an emergency run "holdfast auth break-glass --reason REASON" on an agent's host`,
    );
  }
}

/** Detects HMAC-signed tokens, which authentik issues for a client without a signing key. */
function isSignedWithSecret(token: string): boolean {
  return /"alg"\s*:\s*"HS/.test(Buffer.from(token.split(".")[0] ?? "", "base64url").toString());
}
