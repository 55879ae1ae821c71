/** Parses responses from resolvers and other DNS servers. */
import { type Resource, readName, readResource } from "./message.ts";
import { readU16, types } from "./record.ts";

export interface Reply {
  readonly id: number;
  readonly code: number;
  readonly isAuthoritative: boolean;
  readonly isTruncated: boolean;
  readonly answers: readonly Resource[];
  readonly authority: readonly Resource[];
  readonly additional: readonly Resource[];
  readonly tsig: (Resource & { readonly at: number }) | null;
}

/** Returns null for a malformed response. */
export function readReply(message: string): Reply | null {
  if (message.length < 12 || (readU16(message, 2) & 0x8000) === 0) return null;
  let at = 12;
  for (let remaining = readU16(message, 4); 0 < remaining; remaining--) {
    const name = readName(message, at);
    if (name === null) return null;
    at = name.end + 4;
  }
  let tsig: Reply["tsig"] = null;
  const sections: Resource[][] = [];
  for (const countOffset of [6, 8, 10]) {
    const section: Resource[] = [];
    for (let remaining = readU16(message, countOffset); 0 < remaining; remaining--) {
      const parsed = readResource(message, at);
      if (parsed === null) return null;
      if (parsed.resource.type === types.TSIG) tsig = { ...parsed.resource, at };
      else section.push(parsed.resource);
      at = parsed.end;
    }
    sections.push(section);
  }
  const [answers, authority, additional] = sections as [Resource[], Resource[], Resource[]];
  const flags = readU16(message, 2);
  return {
    id: readU16(message, 0),
    code: flags & 15,
    isAuthoritative: (flags & 0x0400) !== 0,
    isTruncated: (flags & 0x0200) !== 0,
    answers,
    authority,
    additional,
    tsig,
  };
}
