/** Reads an external service's secret from its file on every use, because it may have been rotated. */
import { readTextFile } from "../../host/files/text-file.ts";

export type Secret =
  { readonly kind: "read"; readonly text: string } | { readonly kind: "failed"; readonly because: string };

export function readSecret(file: string): Secret {
  try {
    const text = readTextFile(file).trim();
    return text === "" ? { kind: "failed", because: `${file} is empty` } : { kind: "read", text };
  } catch (error) {
    return { kind: "failed", because: (error as Error).message };
  }
}
