/**
 * The text of `revoked.pem`: lists that the authorities signed, for OpenSSL in Node and in PostgreSQL. Ours says in front what is in them,
 * for people:
 *
 *     # 4B6A09... edge edge-west, since 2026-03-01T04:12:09.000Z
 *     -----BEGIN X509 CRL-----
 */
import type { X509Certificate } from "node:crypto";
import { idOf, type RevocationList, readList } from "./revocation-list.ts";

/** `process`: whose it is, such as `edge edge-west`. `at`: in milliseconds since 1970. */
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

/** The text of a file that people put there: any number of lists in PEM, or one in DER, as most authorities publish it. */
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

/** Each list of a PEM text. Throws if the text holds something else: revoked certificates would be believed. */
export function listsIn(pem: string): readonly string[] {
  const found = pem.match(/-----BEGIN X509 CRL-----[\s\S]+?-----END X509 CRL-----/g) ?? [];
  const begun = pem.match(/-----BEGIN X509 CRL/g) ?? [];
  if (found.length < begun.length || (found.length === 0 && /^\s*[^#\s]/m.test(pem)))
    throw new Error(
      'the file of revoked certificates (revoked.pem) contains no complete list: put the list (CRL) of each CA there, in PEM ("-----BEGIN X509 CRL-----") or DER',
    );
  return found.map((one) => `${one}\n`);
}

/** All that a process believes comes from one file. */
let last: { readonly text: string; readonly lists: readonly RevocationList[] } = { text: "", lists: [] };

/** The lists that count: of each authority the newest one. */
export function readLists(text: string): readonly RevocationList[] {
  if (text === "") return [];
  if (text === last.text) return last.lists;
  const newest = new Map<string, RevocationList>();
  for (const pem of listsIn(text)) {
    const list = readList(Buffer.from(pem.replaceAll(/-----[^-]+-----|\s/g, ""), "base64"));
    const signer = `${list.issuer} ${list.issuerKey}`;
    const known = newest.get(signer);
    // Their times are in whole seconds. Of two from the same one, the longer is the later.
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

/** What the text says in front. Empty for lists of other authorities. */
export function revokedIn(text: string): readonly Revoked[] {
  return [...text.matchAll(/^# ([0-9A-F]+) (.+), since (\S+)$/gm)].map(
    ([, serial = "", process = "", since = ""]) => ({ serial, process, at: Date.parse(since) }),
  );
}
