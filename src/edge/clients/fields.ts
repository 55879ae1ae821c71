/** Functions on header fields, which the edge stores as a flat array of alternating names and values. */
import { STATUS_CODES } from "../../host/network/http.ts";

/** The status line and the fields of an HTTP/1.1 head, without the empty line. */
export function responseHeadText(status: number, headers: readonly string[]): string {
  return withFields(`HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}\r\n`, headers);
}

export function withFields(firstLine: string, headers: readonly string[]): string {
  let text = firstLine;
  // biome-ignore lint/style/useTemplate: a template converts each part to a string again, and takes a quarter longer
  for (let at = 0; at < headers.length; at += 2) text = text + headers[at] + ": " + headers[at + 1] + "\r\n";
  return text;
}

export function valuesOf(headers: readonly string[], lowerName: string): readonly string[] {
  const values: string[] = [];
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] as string;
    if (name.length === lowerName.length && name.toLowerCase() === lowerName)
      values.push(headers[at + 1] as string);
  }
  return values;
}

/** The members of list fields, in lower case. */
export function listOf(values: readonly string[]): readonly string[] {
  return values.flatMap((value) => value.split(",").map((each) => each.trim().toLowerCase())).filter(Boolean);
}

export function withoutFields(headers: readonly string[], ...lowerNames: readonly string[]): string[] {
  const remaining: string[] = [];
  for (let at = 0; at < headers.length; at += 2)
    if (!lowerNames.includes((headers[at] as string).toLowerCase()))
      remaining.push(headers[at] as string, headers[at + 1] as string);
  return remaining;
}

/** Copies texts for long storage, because a substring keeps its whole source in memory. The texts must not contain line feeds. */
export function copyStrings(texts: readonly string[]): readonly string[] {
  return texts.length === 0 ? [] : Buffer.from(texts.join("\n"), "latin1").toString("latin1").split("\n");
}
