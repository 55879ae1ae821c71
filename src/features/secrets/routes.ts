/** The routes of secret rotation, with their bodies and responses. */
import { z } from "zod";
import { secretNames } from "../../core/model/secrets.ts";
import {
  by,
  line,
  millis,
  openEnum,
  readRoute,
  text,
  wholeNumber,
  writeRoute,
} from "../../runtime/routes.ts";

const secretsBodySchema = z.strictObject({
  act: z
    .enum(["rotate", "retire", "revoke", "restrict"])
    .describe(
      "retire: the previous secret is no longer accepted; revoke: revokes individual certificates of the CA; restrict: only database hosts keep the CA keys, and sign topologies and users",
    ),
  name: z
    .union([z.enum(secretNames), z.templateLiteral(["role:", z.string().min(1).max(63)])])
    .describe("role:NAME is the password of a role that the topology names"),
  certificates: z
    .array(
      z.strictObject({
        serial: z
          .string()
          .regex(/^[0-9A-F]{2,40}$/)
          .describe("hexadecimal, in capital letters"),
        process: line.min(1).max(200).describe("the owner of the certificate"),
      }),
    )
    .min(1)
    .max(50)
    .optional()
    .describe("the certificates to revoke"),
  isSecretsFile: z
    .boolean()
    .optional()
    .describe("the certificates are those of hosts' secrets files, and no CA of a process has issued them"),
  after: z.int().min(0).describe("refused unless this is the number of the last change"),
  by,
});

const secretName = openEnum(...secretNames);

const secretsResponse = z.looseObject({
  region: text,
  number: wholeNumber.describe(
    "number of the last change in the agent's secrets directory; 0: no command has changed it",
  ),
  last: z
    .looseObject({
      number: wholeNumber,
      did: text.describe("such as: rotate app"),
      by: text,
      at: millis.describe("since 1970"),
      sealed: text.describe("the secrets directory, encrypted with a key that only the regions have"),
      adminSignature: text.optional().describe("signature made with the key that only database hosts have"),
    })
    .nullable()
    .describe("the last change that the agent has received"),
  problem: text.describe("why the secrets directory lacks that change; empty: it has the change"),
  folder: text.describe("path on the agent's host"),
  secrets: z.array(
    z.looseObject({
      name: secretName,
      digest: text.describe("equal digests in two regions mean that they have the same secret"),
      changedAt: millis.nullable().describe("since 1970"),
    }),
  ),
  login: openEnum("app", "app_b").describe("the role as which services should log in"),
  roles: z
    .record(text, text)
    .optional()
    .describe("role that the topology names -> the login that its services should use"),
  alsoBefore: z.array(secretName).describe("secrets whose previous value is still accepted"),
  staged: z.array(secretName).describe("secrets whose next value is already accepted, but not used yet"),
  isTokenOld: z.boolean().optional().describe("this request used a token that is due to be retired"),
  isRestricted: z.boolean().optional().describe("only database hosts sign topologies and users"),
  waitsFor: z.array(text).describe("processes in this region that do not accept its secrets yet"),
  members: z.array(
    z.looseObject({
      member: text,
      dataStore: text,
      isPrimary: z.boolean(),
      isInForce: z.boolean().nullable().describe("the database has these passwords; null: unknown"),
      sessions: z
        .record(text, wholeNumber)
        .nullable()
        .describe("role -> its open sessions; null: Holdfast does not manage the roles"),
      roleSessions: z
        .record(text, wholeNumber)
        .optional()
        .describe("open sessions of roles that the topology names and that have a password"),
    }),
  ),
});

const secretsChangeResponse = z.looseObject({
  number: wholeNumber.describe("number of the last change"),
  because: text.describe("why nothing was changed; empty: the change was made"),
});

export const secretsRoutes = {
  secrets: {
    ...readRoute,
    path: "/v1/secrets",
    responseSchema: secretsResponse,
    summary:
      "Which secrets this region has, by digest and age; the response contains no secret in clear text",
    needs: ["see-secrets"],
    answers: { 200: "a SecretsView" },
  },
  changeSecrets: {
    ...writeRoute,
    path: "/v1/secrets",
    responseSchema: secretsChangeResponse,
    summary: "Give all regions a new secret, or retire the previous one",
    needs: ["rotate-passwords", "change-trust"],
    requestSchema: secretsBodySchema,
    answers: {
      200: "done, or there was nothing to do",
      409: "another request has changed the secrets meanwhile, or an agent cannot take part",
      422: "no such secret, or an invalid body",
      503: "the change could not be saved to the control store, or the directory cannot be written",
      504: "the control store has not confirmed the write",
    },
  },
  issueCertificate: {
    ...writeRoute,
    path: "/v1/peer/certificate",
    responseSchema: z.looseObject({ certificate: text.describe("PEM") }),
    summary: "A witness or an edge requests one of its own certificates",
    needs: ["process"],
    requestSchema: z.strictObject({
      uri: z.string().max(1000).describe("the identity of the process"),
      publicKey: z.string().max(1000).describe("P-256, PEM"),
      proof: z.string().max(64).describe("HMAC of the other two fields, made with the host's renewal key"),
    }),
    answers: { 200: "the certificate", 422: "an invalid body", 503: "another certificate is being issued" },
  },
  hostSecrets: {
    ...writeRoute,
    path: "/v1/peer/secrets",
    responseSchema: z.looseObject({
      number: wholeNumber.describe("number of the last change"),
      files: z.record(text, text).describe("name in the secrets directory -> text"),
      withheld: z.record(text, text).describe("name -> SHA-256, of keys that the caller must not keep"),
    }),
    summary: "Another host's agent requests the secrets of its role, over mutual TLS",
    needs: ["process"],
    requestSchema: z.strictObject({
      etcdCertificate: z.string().describe("PEM, to be extended if it is due; may be empty"),
    }),
    answers: { 200: "the secrets", 422: "an invalid body", 503: "another certificate is being issued" },
  },
} as const;
