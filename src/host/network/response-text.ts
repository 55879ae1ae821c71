/** Text of an answer of others, which may have no end: a process that renews leases must not take it all in. */
const bytesMax = 1_000_000;

/** Cut off there. */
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
