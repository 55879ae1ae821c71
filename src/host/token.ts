/** The bearer token of an agent's API. It is created when it is first needed, in a file that only its user can read. */
import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { HoldfastError } from "../core/model/error-code.ts";
import { readOrMakeFile } from "./files/atomic-file.ts";
import { readTextIfAny } from "./files/text-file.ts";

export function loadOrMakeToken(path: string): string {
  return tokenIn(
    readOrMakeFile(path, () => `${makeToken()}\n`),
    path,
  );
}

/** 256 bits, 43 characters. */
export function makeToken(): string {
  return randomBytes(32).toString("base64url");
}

/** Reads the token without creating it. Returns null if the file is missing. */
export function readToken(path: string): string | null {
  const text = readTextIfAny(path);
  return text === null ? null : tokenIn(text, path);
}

const code = "HOLDFAST_SECRET_INVALID";

/** The token is sent in an HTTP header, where every server would refuse other characters. */
function tokenIn(text: string, path: string): string {
  const token = text.trim();
  if (token === "")
    throw new HoldfastError(code, `${path} is empty: remove it, and Holdfast creates a token`);
  const at = token.search(/[^!-~]/);
  if (at < 0) return token;
  const found = /\s/.test(token[at] as string) ? "a space or a line feed" : "a character that is not ASCII";
  throw new HoldfastError(
    code,
    `the token in ${path} contains ${found} (character ${at + 1}): a token is one word of letters, digits and punctuation; generate one with "openssl rand -hex 32"`,
  );
}

/** Compares in constant time. Digests make the lengths equal. */
export function isSameToken(a: string, b: string): boolean {
  const [left, right] = [a, b].map((each) => createHash("sha256").update(each).digest());
  return timingSafeEqual(left as Buffer, right as Buffer);
}
