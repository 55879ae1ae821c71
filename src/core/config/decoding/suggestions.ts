/** Suggests what a user probably meant by an invalid word. The caller checks which suggestion is valid. */
import type { ScalarShape } from "./shape.ts";

/** Ways to write `word` so that it may fit, the likeliest first. */
export function candidatesFor(shape: ScalarShape, word: string): readonly string[] {
  const plain = normalizePunctuation(word).trim();
  const unquoted = plain.replace(/^(["'`])(.*)\1$/, "$2").trim();
  return [...new Set([unquoted, ...meant(shape, unquoted)])].filter((candidate) => candidate !== word);
}

function meant(shape: ScalarShape, word: string): readonly string[] {
  switch (shape.kind) {
    case "name":
    case "reference":
      return [nameOf(word)];
    case "choice":
      return shape.values.filter((value) => value.toLowerCase() === word.toLowerCase());
    case "boolean":
      return /^(yes|on|y|true|1)$/i.test(word)
        ? ["true"]
        : /^(no|off|n|false|0)$/i.test(word)
          ? ["false"]
          : [];
    case "duration":
      return durations(word.replace(/(\d),(\d)/g, "$1.$2"));
    case "share":
      return [word.replace(",", "."), word.replace(/ ?(percent|per cent|pct)$/i, "%")];
    case "count":
    case "integer":
    case "number":
      return [
        word.replace(/(?<=\d)[ _,'’](?=\d{3}(\D|$))/g, ""),
        // 1.000.000 can only mean a million.
        /^\d{1,3}(\.\d{3}){2,}$/.test(word) ? word.replaceAll(".", "") : word,
      ];
    case "address":
      return addresses(word, shape.example);
    case "origin":
      return origins(word, shape.example);
    case "text":
      return [
        word.replace(/^https?:\/\/[^/]+/i, ""),
        word.toUpperCase(),
        word.toLowerCase(),
        `/${word}`,
        word.replace(/[?#].*$/, ""),
        word.replace(/:$/, ""),
      ];
    case "path":
    case "value":
      return [];
    default:
      return shape satisfies never;
  }
}

/** `EU West_1` -> `eu-west-1`. */
export function nameOf(word: string): string {
  return normalizePunctuation(word)
    .trim()
    .toLowerCase()
    .replace(/[\s_./]+/g, "-")
    .replace(/["']/g, "");
}

function durations(word: string): readonly string[] {
  const weeks = /^(\d{1,4}) ?(w|weeks?)$/i.exec(word)?.[1];
  const iso = /^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$/.exec(word);
  const parts = iso?.slice(1).flatMap((amount, at) => (amount ? [`${amount}${"dhms"[at]}`] : []));
  const clock = /^(\d+):(\d\d):(\d\d)$/.exec(word)?.slice(1).map(Number);
  const told = clock?.flatMap((amount, at) => (amount ? [`${amount}${"hms"[at]}`] : []));
  return [
    word,
    word.toLowerCase(),
    ...(told?.length ? [told.join("")] : []),
    ...(weeks === undefined ? [] : [`${7 * Number(weeks)}d`]),
    ...(parts?.length ? [parts.join("")] : []),
  ];
}

function addresses(word: string, example: string): readonly string[] {
  const bare = word
    .replace(/^[a-z+]+:\/\//i, "")
    .replace(/[/?#].*$/, "")
    .replace(/\s+/g, "")
    // Remove the trailing dot that zone files use.
    .replace(/(?<=[A-Za-z])\.(?=:|$)/, "")
    // Many programs accept these forms for the wildcard address.
    .replace(/^\*?(?=:\d+$)/, "0.0.0.0")
    .replace(/^(?=\d+$)/, "0.0.0.0:");
  const port = example.slice(example.lastIndexOf(":"));
  const version6 = /^([0-9a-f:]*:[0-9a-f]*:[0-9a-f:]*?):(\d{4,5})$/i.exec(bare);
  return [
    bare,
    ...(version6 ? [`[${version6[1]}]:${version6[2]}`] : []),
    ...(/:.*:/.test(bare)
      ? [`[${bare.replace(/^\[|\]$/g, "")}]${port}`]
      : [`${bare.replace(/:$/, "")}${port}`]),
  ];
}

function origins(word: string, example: string): readonly string[] {
  const origin = word.replace(/^([a-z]+:\/\/[^/?#]+)[/?#].*$/i, "$1");
  const scheme = example.slice(0, example.indexOf("//") + 2);
  const bare = origin.replace(/^[a-z]+:\/\//i, "").replace(/^.*@/, "");
  return [
    origin,
    origin.toLowerCase(),
    `${scheme}${bare}`,
    ...addresses(bare, example).map((each) => `${scheme}${each}`),
  ];
}

/** HTML entities. */
const entities: Readonly<Record<string, string>> = {
  quot: '"',
  apos: "'",
  amp: "&",
  lt: "<",
  gt: ">",
  nbsp: " ",
  "#39": "'",
  "#x27": "'",
};

/** Restores quotes, dashes and spaces as a keyboard types them, which web pages, chats and office programs replace. */
export function normalizePunctuation(text: string): string {
  return text
    .replace(/&(quot|apos|amp|lt|gt|nbsp|#39|#x27);/g, (found, name: string) => entities[name] ?? found)
    .replace(/[\u201c-\u201f\u2033\u00ab\u00bb]/g, '"')
    .replace(/[\u2018-\u201b\u2032\u00b4\u2039\u203a]/g, "'")
    .replace(/[\u2010-\u2015\u2212\ufe58\ufe63]/g, "-")
    .replace(/[\uff01-\uff5e]/g, (wide) => String.fromCharCode(wide.charCodeAt(0) - 0xfee0))
    .replace(invisibles, "")
    .replace(oddSpaces, " ");
}

/** Characters without a width, which copying brings along. */
export const invisibles = /[\u00ad\u200b-\u200f\u2060\ufeff]/g;

/** Spaces that YAML does not accept as such, and invisible characters. */
export const oddSpaces = /[\u00a0\u2000-\u200f\u2028\u2029\u202f\u205f\u2060\u3000\ufeff]/g;
