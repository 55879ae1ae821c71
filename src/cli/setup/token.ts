/**
 * An invitation token: the address of the inviter, the certificate to trust there, and the secret for joining.
 *
 * | bytes | |
 * |---|---|
 * | 1 | version of this form: 1 |
 * | 16 | secret |
 * | 16 | first half of the SHA-256 of the certificate of the host that invites |
 * | 2 | port |
 * | any | host |
 * | 4 | first bytes of the SHA-256 of all before, to tell a mistyped token |
 */
import { createHash, randomBytes } from "node:crypto";
import type { Address } from "../../core/model/topology.ts";

export interface Token {
  readonly address: Address;
  /** Hexadecimal. */
  readonly secret: string;
  /** What `pinOf` makes of the certificate there. */
  readonly pin: string;
}

const form = 1;
const sizes = { secret: 16, pin: 16, check: 4 } as const;
/** Lets users recognize a token wherever it turns up. */
const prefix = "holdfast-";

export const makeSecret = () => randomBytes(sizes.secret).toString("hex");

/** `certificate`: DER. */
export function pinOf(certificate: Uint8Array): string {
  return sha256(certificate).subarray(0, sizes.pin).toString("hex");
}

export function writeToken({ address, secret, pin }: Token): string {
  const port = Buffer.alloc(2);
  port.writeUInt16BE(address.port);
  const all = [
    Buffer.of(form),
    Buffer.from(secret, "hex"),
    Buffer.from(pin, "hex"),
    port,
    Buffer.from(address.host),
  ];
  const body = Buffer.concat(all);
  return prefix + Buffer.concat([body, sha256(body).subarray(0, sizes.check)]).toString("base64url");
}

/** Returns null if the text is not a token, or is truncated or mistyped. */
export function readToken(text: string): Token | null {
  const word = text.trim();
  if (!word.startsWith(prefix)) return null;
  const bytes = Buffer.from(word.slice(prefix.length), "base64url");
  const hostAt = 1 + sizes.secret + sizes.pin + 2;
  const body = bytes.subarray(0, -sizes.check);
  const check = bytes.subarray(-sizes.check);
  if (body.length <= hostAt || !sha256(body).subarray(0, sizes.check).equals(check) || body[0] !== form)
    return null;
  return {
    secret: body.subarray(1, 1 + sizes.secret).toString("hex"),
    pin: body.subarray(1 + sizes.secret, hostAt - 2).toString("hex"),
    address: { port: body.readUInt16BE(hostAt - 2), host: body.subarray(hostAt).toString() },
  };
}

function sha256(bytes: Uint8Array): Buffer {
  return createHash("sha256").update(bytes).digest();
}

export const wrongToken = 'the token is incomplete: copy the whole line that "holdfast invite" printed';
