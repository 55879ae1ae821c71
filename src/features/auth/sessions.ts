/**
 * Signed, self-contained session tokens. Every agent can verify them, even if they were issued while the
 * control store, the identity provider or other regions were unavailable.
 */

import { z } from "zod";
import { type Grant, roles, sessionPrefix } from "../../core/model/access/users.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { RecordSigner } from "../../ports/secrets.ts";

export interface Session {
  readonly id: string;
  readonly how: "session" | "break-glass";
  readonly name: string;
  /** The permissions at login. An account with the same name takes precedence. */
  readonly grant: Grant;
  /** Whether the session belongs to an account. Removing that account invalidates it. */
  readonly ofAccount: boolean;
  readonly why: string;
  readonly at: WallMs;
  readonly until: WallMs;
}

const sessionSchema = z.object({
  id: z.string(),
  how: z.enum(["session", "break-glass"]),
  name: z.string(),
  grant: z.object({ role: z.enum(roles), services: z.array(z.string()), regions: z.array(z.string()) }),
  ofAccount: z.boolean(),
  why: z.string(),
  at: z.number(),
  until: z.number(),
});

export function createSessionToken(session: Session, signer: RecordSigner): string {
  const text = Buffer.from(JSON.stringify(session)).toString("base64url");
  const { keyId, signature, adminSignature } = signer.sign(signingInput(text));
  const signatures = [signature, ...(adminSignature ? [adminSignature] : [])];
  return `${sessionPrefix}${text}.${keyId}.${signatures.map((one) => Buffer.from(one, "base64").toString("base64url")).join(".")}`;
}

/** Returns null unless a region of this installation signed the token. Does not check expiry. */
export function verifySessionToken(token: string, signer: RecordSigner): Session | null {
  const [text = "", keyId = "", ...signatures] = token.slice(sessionPrefix.length).split(".");
  const [signature = "", adminSignature] = signatures.map((one) =>
    Buffer.from(one, "base64url").toString("base64"),
  );
  if (!signer.verify(signingInput(text), keyId, signature, adminSignature)) return null;
  return sessionSchema.safeParse(JSON.parse(Buffer.from(text, "base64url").toString())).data ?? null;
}

/** The prefix separates sessions from routing tables, which the same key signs. */
function signingInput(text: string): string {
  return `holdfast session ${text}`;
}
