/** Digests, which show whether two texts are the same without sending them. */
import { hash } from "node:crypto";

/** SHA-256, 64 hexadecimal digits. */
export function digest(text: string | Uint8Array): string {
  return hash("sha256", text);
}
