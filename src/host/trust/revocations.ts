/**
 * Reads and writes `revoked.pem`, the CRLs that Node and PostgreSQL use. Holdfast's own file starts with a
 * readable summary, one line per certificate:
 *
 * `# 4B6A09... edge edge-west, since 2026-03-01T04:12:09.000Z`
 */
import type { X509Certificate } from "node:crypto";
import { idOf, type RevocationList, readList } from "./revocation-list.ts";

/** `process` is the certificate's owner, such as `edge edge-west`. `at` is in Unix milliseconds. */
export interface Revoked {
  readonly serial: string;
  readonly process: string;
  readonly at: number;
}

export function revocationsText(revoked: readonly Revoked[], lists: readonly string[]): string {
  if (revoked.length === 0) return "";
  const lines = revoked.map(
    ({ serial, process, at }) =>
      `# ${serial} ${process.replaceAll(/[\r\n]+/g, " ")}, since ${new Date(at).toISOString()}\n`,
  );
  return [...lines, ...lists].join("");
}

/**
 * Converts an operator's file to PEM. It may hold any number of PEM CRLs, or one in DER, as most CAs publish
 * it.
 */
export function revocationsIn(file: Uint8Array): string {
  const [first, second = 0] = file;
  if (first === 0x30 && 0x80 < second) return pemOf(file);
  // UTF-16 has zeros between ASCII.
  const text = new TextDecoder().decode(file.filter((byte) => byte !== 0));
  return text.replaceAll(/(?<=-----(?:BEGIN|END) )CRL(?=-----)/g, "X509 CRL");
}

function pemOf(der: Uint8Array): string {
  const lines =
    Buffer.from(der)
      .toString("base64")
      .match(/.{1,64}/g) ?? [];
  return `-----BEGIN X509 CRL-----\n${lines.join("\n")}\n-----END X509 CRL-----\n`;
}

/**
 * Splits PEM text into CRLs. Throws on other content, because ignoring it would accept revoked certificates.
 */
export function listsIn(pem: string): readonly string[] {
  const found = pem.match(/-----BEGIN X509 CRL-----[\s\S]+?-----END X509 CRL-----/g) ?? [];
  const begun = pem.match(/-----BEGIN X509 CRL/g) ?? [];
  if (found.length < begun.length || (found.length === 0 && /^\s*[^#\s]/m.test(pem)))
    throw new Error(
      'the file of revoked certificates (revoked.pem) contains no complete list: put the list (CRL) of each CA there, in PEM ("-----BEGIN X509 CRL-----") or DER',
    );
  return found.map((one) => `${one}\n`);
}

/** One cache entry is enough, because a process has only one CRL file. */
let last: { readonly text: string; readonly lists: readonly RevocationList[] } = { text: "", lists: [] };

/** Returns the newest full CRL of each CA. */
export function readLists(text: string): readonly RevocationList[] {
  if (text === "") return [];
  if (text === last.text) return last.lists;
  const newest = new Map<string, RevocationList>();
  for (const pem of listsIn(text)) {
    const list = readList(Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ""), "base64"));
    const signer = `${list.issuer} ${list.issuerKey}`;
    const known = newest.get(signer);
    // Timestamps have whole seconds. Within one second, the longer list is the newer one.
    const isNewer =
      !known ||
      known.madeAt < list.madeAt ||
      (known.madeAt === list.madeAt && known.serials.size <= list.serials.size);
    if (!list.isDelta && isNewer) newest.set(signer, list);
  }
  last = { text, lists: [...newest.values()] };
  return last.lists;
}

/** Whether a list of the text names the certificate. */
export function isRevoked(text: string, certificate: Pick<X509Certificate, "raw">): boolean {
  const lists = readLists(text).filter(({ serials }) => serials.size > 0);
  if (lists.length === 0) return false;
  const { serial, issuer } = idOf(certificate);
  return lists.some((list) => list.issuer === issuer && list.serials.has(serial));
}

/** Parses the summary at the start of the file. An external CA's file has none. */
export function revokedIn(text: string): readonly Revoked[] {
  return [...text.matchAll(/^# ([0-9A-F]+) (.+), since (\S+)$/gm)].map(
    ([, serial = "", process = "", since = ""]) => ({ serial, process, at: Date.parse(since) }),
  );
}
