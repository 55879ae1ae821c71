/** The routes of secret rotation, with their bodies and responses. */
import { z } from "zod";
import { secretNames } from "../../core/model/secrets.ts";
import { acts, by, looks, millis, text, whole, word } from "../../runtime/routes.ts";

const secretsBodySchema = z.strictObject({
  act: z
    .enum(["rotate", "retire", "revoke"])
    .describe("retire: the one of before is accepted no more; revoke: single certificates of the authority"),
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
        process: z.string().min(1).max(200).describe("whose it is"),
      }),
    )
    .min(1)
    .max(50)
    .optional()
    .describe("to revoke"),
  after: z.int().min(0).describe("refused unless this is the number of the last change"),
  by,
});

const secretName = word(...secretNames);

const secretsAnswer = z.looseObject({
  region: text,
  number: whole.describe("of the last change that its folder has; 0: none by a command"),
  last: z
    .looseObject({
      number: whole,
      did: text.describe("such as: rotate app"),
      by: text,
      at: millis.describe("since 1970"),
      sealed: text.describe("the folder, encrypted with a key that only the regions have"),
    })
    .nullable()
    .describe("the last change that it has heard of"),
  problem: text.describe("why its folder does not have that one; empty: it has"),
  folder: text.describe("on its host"),
  secrets: z.array(
    z.looseObject({
      name: secretName,
      digest: text.describe("the same in two regions: they have the same secret"),
      changedAt: millis.nullable().describe("since 1970"),
    }),
  ),
  login: word("app", "app_b").describe("the role as which services should log in"),
  roles: z
    .record(text, text)
    .optional()
    .describe("role that the topology names -> the login that its services should use"),
  alsoBefore: z.array(secretName).describe("those of which the one of before is still accepted"),
  staged: z.array(secretName).describe("those of which the next one is accepted already, and not used yet"),
  isTokenOld: z.boolean().optional().describe("this was asked with a token that is to be retired"),
  waitsFor: z.array(text).describe("what in this region does not accept its secrets yet"),
  members: z.array(
    z.looseObject({
      member: text,
      dataStore: text,
      isPrimary: z.boolean(),
      isInForce: z.boolean().nullable().describe("the database has these passwords; null: it did not say"),
      sessions: z
        .record(text, whole)
        .nullable()
        .describe("role -> its open sessions; null: roles are not ours"),
      roleSessions: z
        .record(text, whole)
        .optional()
        .describe("the same for roles that the topology names and that have a password"),
    }),
  ),
});

const secretsChangeAnswer = z.looseObject({
  number: whole.describe("of the last change"),
  because: text.describe("why nothing was changed; empty: it was"),
});

export const secretsRoutes = {
  secrets: {
    ...looks,
    path: "/v1/secrets",
    gives: secretsAnswer,
    summary: "Which secrets this region has, by digest and age; none is in it in clear text",
    needs: ["see-secrets"],
    answers: { 200: "a SecretsView" },
  },
  changeSecrets: {
    ...acts,
    path: "/v1/secrets",
    gives: secretsChangeAnswer,
    summary: "Give all regions a new secret, or retire the one of before",
    needs: ["rotate-passwords", "change-trust"],
    takes: secretsBodySchema,
    answers: {
      200: "done, or there was nothing to do",
      409: "another request has changed them meanwhile, or an agent cannot take part",
      422: "no such secret, or not an order",
      503: "the change could not be saved to the control store, or the folder cannot be written",
      504: "the control store has not said whether it took it",
    },
  },
} as const;
