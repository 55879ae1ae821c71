/**
 * DNS names in wire format, with one character per byte: `www.example` is `\x03www\x07example\0`.
 *
 * Names are case-insensitive and stored in lower case, so they can be used directly as map keys.
 */

export type WireName = string;

/** RFC 1035 section 3.1. */
const nameMaxBytes = 255;
const labelMaxBytes = 63;

export const rootName: WireName = "\0";

/**
 * Parses a name in zone file syntax. Without a trailing dot it is relative to `origin`. Returns null if it is
 * invalid.
 */
export function parseName(text: string, origin: WireName = rootName): WireName | null {
  if (text === "@") return origin;
  if (text === ".") return rootName;
  const labels: string[] = [];
  let label = "";
  let isAbsolute = false;
  for (let at = 0; at < text.length; at++) {
    const character = text[at] as string;
    isAbsolute = character === ".";
    if (isAbsolute) {
      labels.push(label);
      label = "";
    } else if (character === "\\") {
      const escaped = readEscape(text, at);
      if (escaped === null) return null;
      label += escaped.character;
      at = escaped.end - 1;
    } else label += character;
  }
  if (!isAbsolute) labels.push(label);
  if (labels.some((each) => each.length === 0 || labelMaxBytes < each.length || /[^\0-\xff]/.test(each)))
    return null;
  const name = nameOfLabels(labels) + (isAbsolute ? rootName : origin);
  return name.length <= nameMaxBytes ? name : null;
}

/** Reads an escape such as `\.` or `\046`, whose backslash is at `at`. Returns null if it is invalid. */
export function readEscape(text: string, at: number): { character: string; end: number } | null {
  const digits = /^\d{3}/.exec(text.slice(at + 1, at + 4))?.[0];
  if (digits !== undefined)
    return Number(digits) < 256 ? { character: String.fromCharCode(Number(digits)), end: at + 4 } : null;
  const character = text[at + 1];
  return character === undefined || /\d/.test(character) ? null : { character, end: at + 2 };
}

function nameOfLabels(labels: readonly string[]): string {
  return labels.map((label) => String.fromCharCode(label.length) + lowerCase(label)).join("");
}

/** Folds only ASCII letters (RFC 4343). */
export function lowerCase(bytes: string): string {
  return /[A-Z]/.test(bytes) ? bytes.replace(/[A-Z]/g, (letter) => letter.toLowerCase()) : bytes;
}

export function labelsOf(name: WireName): readonly string[] {
  const labels: string[] = [];
  for (let at = 0; name.charCodeAt(at) > 0; at += name.charCodeAt(at) + 1)
    labels.push(name.slice(at + 1, at + 1 + name.charCodeAt(at)));
  return labels;
}

/** Returns the presentation format, with a trailing dot. */
export function formatName(name: WireName): string {
  const text = labelsOf(name).map((label) =>
    label.replace(/[^\x21-\x7e]|[.\\"();@$]/g, (character) => {
      const code = character.charCodeAt(0);
      return 0x20 < code && code < 0x7f ? `\\${character}` : `\\${String(code).padStart(3, "0")}`;
    }),
  );
  return `${text.join(".")}.`;
}

/** Removes the first label. The root is its own parent. */
export function parentOf(name: WireName): WireName {
  return name === rootName ? name : name.slice(name.charCodeAt(0) + 1);
}

/** Lists the ancestors of `name` up to the zone's apex. `name` must be within the zone. */
export function ancestorsOf(name: WireName, zone: WireName): readonly WireName[] {
  const names: WireName[] = [];
  for (let at = name; at !== zone;) {
    at = parentOf(at);
    names.push(at);
  }
  return names;
}

/** DNAME substitution, such as `a.old.example` to `a.new.example`. Returns null if the result is too long. */
export function replaceSuffix(name: WireName, from: WireName, to: WireName): WireName | null {
  const moved = name.slice(0, name.length - from.length) + to;
  return moved.length <= nameMaxBytes ? moved : null;
}

/** The apex counts as within the zone. */
export function isWithin(name: WireName, zone: WireName): boolean {
  if (!name.endsWith(zone)) return false;
  let at = 0;
  while (at < name.length - zone.length) at += name.charCodeAt(at) + 1;
  return at === name.length - zone.length;
}

/** Canonical order (RFC 4034 section 6.1): by the last label first. */
export function compareNames(one: WireName, other: WireName): number {
  const [a, b] = [labelsOf(one), labelsOf(other)];
  for (let at = 1; at <= Math.min(a.length, b.length); at++) {
    const [x, y] = [a[a.length - at] as string, b[b.length - at] as string];
    if (x !== y) return x < y ? -1 : 1;
  }
  return a.length - b.length;
}
