/**
 * Reads an external service's response up to a limit, so that an endless body cannot exhaust an agent's
 * memory.
 */
const bytesMax = 1_000_000;

/** Truncates the body at `bytesMax`. */
export async function readResponseText({ body }: Pick<Response, "body">): Promise<string> {
  const parts: Uint8Array[] = [];
  let size = 0;
  for await (const part of (body ?? []) as AsyncIterable<Uint8Array>) {
    parts.push(part);
    size += part.length;
    if (bytesMax <= size) break;
  }
  return Buffer.concat(parts).subarray(0, bytesMax).toString();
}
