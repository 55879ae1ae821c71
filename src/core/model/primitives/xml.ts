/** Reads the few XML elements that the listings and errors of S3 and Route 53 have. */

const entities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

/** Returns the text of the first element `name`, or an empty string. */
export function fieldIn(xml: string, name: string): string {
  const text = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml)?.[1] ?? "";
  return text.replace(/&(#x[\da-f]{1,5}|#\d{1,6}|[a-z]+);/gi, (whole, entity: string) =>
    entity.startsWith("#")
      ? String.fromCodePoint(Number(`0${entity.slice(1)}`))
      : (entities[entity] ?? whole),
  );
}

/** The content of each element `name`. */
export function elementsIn(xml: string, name: string): readonly string[] {
  return Array.from(
    xml.matchAll(new RegExp(`<${name}>([\\s\\S]*?)</${name}>`, "g")),
    ([, each = ""]) => each,
  );
}
