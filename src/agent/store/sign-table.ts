/** Signs the stored routing table with a new key. Its old signature must be valid: write access to the store must not get a table signed. */
import { recordKeys } from "../../core/model/record.ts";
import type { SignedTable } from "../../core/model/routing.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";
import { recordIn } from "./decode.ts";
import { encodeTable } from "./table-text.ts";

export async function renewTableSignature(parts: AgentParts, signal: AbortSignal): Promise<boolean> {
  const found = await parts.store.get(recordKeys.routing, signal);
  const signed = recordIn<SignedTable>(found);
  if (!found || !signed) return true;
  if (signed.keyId === parts.secrets.keyId) return true;
  if (!parts.isSigned(signed)) return false;
  const text = encodeTable(parts.sign(signed.table));
  return (await writeUntilKnown(parts, found.key, found.revision, text, signal)).kind === "succeeded";
}
