/** The text of a zone file, one character a byte, and of the files that it includes. */
import { dirname, resolve } from "node:path";
import { readBounded, TooLarge } from "./bounded-file.ts";

export type Included =
  { readonly kind: "found"; readonly text: string } | { readonly kind: "failed"; readonly because: string };

export interface ZoneText {
  readonly text: string;
  /** `path`: relative to the zone file. */
  readonly include: (path: string) => Included;
}

/** Throws if the zone file itself cannot be read. */
export function readZoneText(file: string, maxBytes: number): ZoneText {
  const read = (path: string): string => {
    try {
      return readBounded(path, maxBytes).toString("latin1");
    } catch (error) {
      // Other errors name the path.
      if (error instanceof TooLarge) throw new Error(`${path}: ${error.message}`);
      throw error;
    }
  };
  return {
    text: read(file),
    include: (path) => {
      try {
        return { kind: "found", text: read(resolve(dirname(file), path)) };
      } catch (error) {
        return { kind: "failed", because: (error as Error).message };
      }
    },
  };
}
