/** A strict W3C Trace Context parser, so that only valid headers are propagated (sections 3.2 and 3.3). */

export interface Trace {
  readonly traceparent: string;
  /** Null if the header is missing or invalid. */
  readonly tracestate: string | null;
}

const traceparentPattern = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
const allZeros = /^0+$/;
/** At least 512 characters must be propagated, and truncation removes whole members (section 3.3.1.5). */
const stateMax = 512;
/** Members longer than this are removed first (same section). */
const longMember = 128;
const membersMax = 32;
const memberPattern =
  /^[a-z0-9][a-z0-9_\-*/@]{0,255}=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{0,255}[\x21-\x2b\x2d-\x3c\x3e-\x7e]$/;

export function readTrace(traceparent: string | null, tracestate: string | null): Trace | null {
  const [whole, version, traceId, parentId, flags, more] = traceparentPattern.exec(traceparent ?? "") ?? [];
  if (
    whole === undefined ||
    version === "ff" ||
    allZeros.test(traceId ?? "") ||
    allZeros.test(parentId ?? "")
  )
    return null;
  if (version === "00" && more !== undefined) return null;
  // A later version is downgraded to the fields of version 00 (section 3.2.4).
  const known = version === "00" ? whole : `00-${traceId}-${parentId}-${flagsOf(flags ?? "00")}`;
  return { traceparent: known, tracestate: tracestate === null ? null : readState(tracestate) };
}

function flagsOf(flags: string): string {
  return (Number.parseInt(flags, 16) & 1) === 1 ? "01" : "00";
}

/** Empty members are dropped. One malformed member invalidates the header (section 3.3.1.1). */
function readState(text: string): string | null {
  const members = text
    .split(",")
    .map((one) => one.replace(/^[ \t]+|[ \t]+$/g, ""))
    .filter((one) => one !== "");
  const isValid = members.length <= membersMax && members.every((one) => memberPattern.test(one));
  const state = isValid ? shorten(members).join(",") : "";
  return state === "" ? null : state;
}

/** Removes long members first, and then the oldest ones, which are at the end. */
function shorten(members: readonly string[]): readonly string[] {
  const kept = [...members];
  while (stateMax < kept.join(",").length) {
    const long = kept.findLastIndex((one) => longMember < one.length);
    kept.splice(long < 0 ? kept.length - 1 : long, 1);
  }
  return kept;
}
