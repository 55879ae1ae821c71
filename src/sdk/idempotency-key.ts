/**
 * Parses `Idempotency-Key` as in draft-ietf-httpapi-idempotency-key-header-07, and in its common unquoted
 * form.
 */

export type ReadKey =
  | { readonly kind: "key"; readonly key: string }
  | { readonly kind: "missing" }
  | { readonly kind: "malformed"; readonly because: string };

/** A String of RFC 9651 (structured fields), without parameters: none are defined. */
const quoted = /^"((?:[\x20\x21\x23-\x5b\x5d-\x7e]|\\["\\])*)"$/;
/** Most clients omit the quotes. Commas are excluded, because Node joins repeated headers with them. */
const bare = /^[\x21\x23-\x2b\x2d-\x7e]+$/;
const lengthMax = 255;

/** `"abc"` and `abc` are the same key. */
export function readKey(field: string | null | undefined): ReadKey {
  if (field === null || field === undefined) return { kind: "missing" };
  const key = quoted.exec(field)?.[1]?.replace(/\\(["\\])/g, "$1") ?? (bare.test(field) ? field : null);
  if (key === null)
    return {
      kind: "malformed",
      because: "it is neither a quoted string nor a single word of visible ASCII characters",
    };
  if (key === "") return { kind: "malformed", because: "it is empty" };
  if (lengthMax < key.length)
    return { kind: "malformed", because: `it is longer than ${lengthMax} characters` };
  return { kind: "key", key };
}
