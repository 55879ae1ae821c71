/** Routes for authentication, user management and the audit log. */

import { z } from "zod";
import { tokenForMaxMs } from "../../core/auth/directory.ts";
import { roles } from "../../core/model/access/users.ts";
import { line, readRoute, text, writeRoute } from "../../runtime/routes.ts";

const timestamp = z.number().describe("milliseconds since 1970");
const role = z.enum(roles);
const scopeFields = {
  services: z
    .array(line.max(63))
    .max(100)
    .default([])
    .describe("the account may act only on these services; empty: all"),
  regions: z
    .array(line.max(63))
    .max(100)
    .default([])
    .describe("the account may act only on these regions; empty: all"),
};
const accountName = text
  .regex(/^[\p{L}\p{N}][\p{L}\p{N}._@+-]{0,99}$/u, "letters, digits and . _ @ + -, at most 100")
  .describe("user name in audit records; with an identity provider, the value of its claim");
const tokenLifetime = z.number().min(60_000).max(tokenForMaxMs).describe("milliseconds, at most 366 days");
const by = line
  .min(1)
  .max(200)
  .describe("name of the requesting user; used only with the regions' shared token");

const evidenceBodySchema = z.strictObject({
  // The checksum list to sign. The same key signs routing tables, sessions and runs, so the pattern must not
  // match any of those.
  sums: z
    .string()
    .max(2000)
    .regex(/^([0-9a-f]{64} {2}[a-z0-9.]+\n)+$/)
    .describe("file digests in the format of sha256sum"),
  /** The sequence number of the last audit entry that the evidence includes. */
  n: z.int().min(1).describe("number of the last entry of the audit log"),
  hash: z.string().describe("hash of that audit entry"),
  by,
});

/** A change to users, tokens or the identity provider. `act` selects the action. */
export const usersBodySchema = z.discriminatedUnion("act", [
  z.strictObject({
    act: z.literal("add"),
    name: accountName,
    kind: z.enum(["person", "service"]).default("person"),
    role,
    ...scopeFields,
    tokenForMs: z
      .union([z.literal(0), tokenLifetime])
      .default(0)
      .describe("0: no token is created"),
    by,
  }),
  z.strictObject({ act: z.literal("remove"), name: text, by }),
  z.strictObject({ act: z.literal("new-token"), name: text, forMs: tokenLifetime, by }),
  z.strictObject({ act: z.literal("revoke-token"), id: text, by }),
  z.strictObject({
    act: z.literal("provider"),
    issuer: z.url({ protocol: /^https?$/ }).max(500),
    clientId: line.min(1).max(200),
    claim: line.min(1).max(100).default("email"),
    groups: z.record(line, role).default({}).describe("group -> role, for users without an account"),
    by,
  }),
  z.strictObject({ act: z.literal("no-provider"), by }),
  z.strictObject({ act: z.literal("shared-token"), for: z.enum(["admin", "processes"]), by }),
  z.strictObject({ act: z.literal("sign-out"), by }),
]);

/** Entra ID sends up to 200 groups. With paths of about 120 characters that is 33 KB, plus roles. */
const tokenLengthMax = 60_000;

const tokensSchema = z.strictObject({
  idToken: text
    .max(tokenLengthMax)
    .describe("ID token from the identity provider, for the client id that `GET /v1/login` names"),
  accessToken: text
    .max(tokenLengthMax)
    .optional()
    .describe("access token, for claims that only the provider's userinfo endpoint returns"),
});

const callbackQuery = text
  .min(1)
  .max(8_000)
  .describe("the query with which the identity provider sent the browser back");

export const loginBodySchema = z.union([
  tokensSchema,
  z
    .strictObject({
      /** The OAuth authorization response: the query string of the callback URL. */
      answer: callbackQuery,
      /** The OAuth `redirect_uri`, which must be a loopback address. */
      back: z
        .url({ protocol: /^http$/, hostname: /^127\.0\.0\.1$/ })
        .describe("the redirect URI to which the provider sent the browser"),
      state: text.max(200),
      nonce: text.max(200),
      verifier: text.max(200),
    })
    .describe("for a provider with `hasSecret`, whose client secret only agents know"),
]);

/** `answer` is the OAuth authorization response, as in `loginBodySchema`. */
export const endLoginBodySchema = z.strictObject({ answer: callbackQuery });

/** After this long, an incident should involve a second operator. */
const breakGlassMaxMs = 4 * 3_600_000;

export const breakGlassBodySchema = z.strictObject({
  by,
  why: line.min(1).max(1000),
  forMs: z
    .number()
    .min(0)
    .max(breakGlassMaxMs)
    .default(3_600_000)
    .describe("0: revokes all open emergency access"),
});

const grant = { role: text, services: z.array(text), regions: z.array(text) };
const proposal = z.looseObject({
  id: text,
  /** The action that awaits confirmation. */
  act: text,
  on: z.record(text, text),
  needs: z.array(text).optional().describe("roles that may confirm it; absent: any role that may confirm"),
  by: text,
  why: text,
  at: timestamp,
  until: timestamp,
});

const sessionResponse = z.looseObject({ token: text, id: text, name: text, ...grant, until: timestamp });

export const authRoutes = {
  me: {
    ...readRoute,
    path: "/v1/me",
    summary: "The authenticated user and that user's permissions",
    responseSchema: z.looseObject({
      name: text,
      how: text,
      ...grant,
      until: timestamp.nullable(),
      lastLogoutAt: timestamp.optional().describe("when this user last logged out; 0: never"),
      may: z.array(text),
    }),
    answers: { 200: "the sender" },
  },
  people: {
    ...readRoute,
    path: "/v1/people",
    summary: "Accounts and their roles, without token values",
    responseSchema: z.looseObject({
      number: z.int(),
      accounts: z.array(
        z.looseObject({
          name: text,
          kind: text,
          ...grant,
          by: text,
          at: timestamp,
          tokens: z.array(z.looseObject({ id: text, until: timestamp, by: text, at: timestamp })),
        }),
      ),
      provider: z
        .looseObject({
          issuer: text,
          clientId: text,
          claim: text,
          groups: z.record(text, text).describe("group -> role"),
        })
        .nullable(),
      sessionsSince: timestamp.describe("sessions created before this time are invalid"),
      sharedToken: text,
      proposals: z.array(proposal),
    }),
    answers: { 200: "a PeopleView" },
  },
  changePeople: {
    ...writeRoute,
    path: "/v1/people",
    summary: "Add and remove users, tokens and the identity provider",
    needs: ["manage-people", "change-trust"],
    requestSchema: usersBodySchema,
    responseSchema: z.looseObject({ number: z.int(), token: text.nullable().describe("shown once") }),
    answers: {
      200: "done",
      409: "no such account or token, or an agent of a version that has no user accounts",
      422: "the body is not a valid change",
      503: "the change could not be saved to the control store",
      504: "the control store has not confirmed the write",
    },
  },
  provider: {
    ...readRoute,
    path: "/v1/login",
    summary: "The identity provider at which users log in",
    needs: [],
    responseSchema: z.looseObject({
      provider: z.looseObject({ issuer: text, clientId: text, hasSecret: z.boolean() }).nullable(),
    }),
    answers: { 200: "the identity provider; null: there is none" },
  },
  login: {
    ...writeRoute,
    path: "/v1/login",
    summary: "Exchange an identity token for a session of twelve hours",
    needs: [],
    requestSchema: loginBodySchema,
    responseSchema: sessionResponse,
    answers: {
      200: "a session",
      401: "the token is not accepted, or gives no role",
      422: "the body is not a valid login request",
    },
  },
  beginLogin: {
    ...writeRoute,
    path: "/v1/login/begin",
    summary: "Begin a login in a browser, for the console of this agent",
    needs: [],
    requestSchema: null,
    responseSchema: z.looseObject({
      url: text.describe("URL of the identity provider to which the browser is redirected"),
    }),
    answers: {
      200: "the redirect URL; a cookie identifies this browser when it returns",
      403: "the request does not come from the console",
      409: "there is no identity provider",
      503: "the identity provider does not answer",
    },
  },
  endLogin: {
    ...writeRoute,
    path: "/v1/login/end",
    summary: "Complete a browser login: the session is returned in an HttpOnly cookie",
    needs: [],
    requestSchema: endLoginBodySchema,
    responseSchema: z.looseObject({ name: text, ...grant, until: timestamp }),
    answers: {
      200: "the authenticated user",
      401: "the identity provider refuses, or gives no role",
      403: "the request does not come from the console",
      409: "there is no identity provider",
      422: "the body is not a valid response of the identity provider",
    },
  },
  logout: {
    ...writeRoute,
    path: "/v1/logout",
    summary: "End the sender's SSO sessions and console logins on every agent; tokens of accounts stay valid",
    needs: [],
    requestSchema: null,
    responseSchema: null,
    answers: { 204: "logged out, or not logged in", 503: "only this agent has ended the sessions so far" },
  },
  confirm: {
    ...writeRoute,
    path: "/v1/proposals/:id",
    summary: "Confirm another user's action, which then runs",
    needs: ["confirm"],
    requestSchema: null,
    responseSchema: null,
    answers: {
      200: "the response of the action",
      403: "a different user must confirm the action",
      404: "no pending action has this id",
    },
  },
  breakGlass: {
    ...writeRoute,
    path: "/v1/break-glass",
    summary: "Open an emergency access as an admin, with the shared token of a host; the status shows it",
    needs: ["break-glass"],
    requestSchema: breakGlassBodySchema,
    responseSchema: sessionResponse.partial(),
    answers: {
      200: "a session, or nothing if emergency access was revoked",
      422: "the reason is missing, or the duration is too long",
    },
  },
  signEvidence: {
    ...writeRoute,
    path: "/v1/evidence",
    summary: "Sign the digests of the files for an auditor, if the included audit log matches this region's",
    needs: ["review"],
    requestSchema: evidenceBodySchema,
    responseSchema: z.looseObject({
      publicKey: text.describe("PEM"),
      signature: text.describe("Ed25519, base64"),
    }),
    answers: { 200: "the signature", 409: "the audit log does not match", 422: "no digests" },
  },
  audit: {
    ...readRoute,
    path: "/v1/audit",
    summary: "This region's copy of the audit log",
    reads: [
      {
        in: "query",
        name: "after",
        description: "number of an entry; absent: the newest entries",
        schema: { type: "integer", minimum: 0 },
      },
      {
        in: "query",
        name: "max",
        description: "maximum number of entries",
        schema: { type: "integer", minimum: 1, maximum: 1000, default: 1000 },
      },
    ],
    responseSchema: z.looseObject({
      region: text,
      end: z.int().describe("number of the newest entry that the agent has written to its file").optional(),
      lines: z.array(text).describe("audit entries as JSON, exactly as stored in the agent's file"),
    }),
    answers: { 200: "entries, the oldest first" },
  },
} as const;
