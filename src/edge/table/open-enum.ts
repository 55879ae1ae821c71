/** Parses the enums of a routing table, to which a newer version may have added values (FORMAT-2 in `core/model/formats.ts`). */
import { z } from "zod";

/** Accepts the `known` values and maps any other to `fallback`, so that one new value does not invalidate the whole table. */
export function openEnum<const Known extends string>(known: readonly Known[], fallback: Known) {
  return z.union([
    z.enum(known),
    z
      .string()
      .min(1)
      .transform((): Known => fallback),
  ]);
}
