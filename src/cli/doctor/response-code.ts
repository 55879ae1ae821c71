/** DNS response codes, by the names that `dig` and logs give them (RFC 1035 section 4.1.1). */
const names: ReadonlyMap<number, string> = new Map([
  [0, "NOERROR"],
  [1, "FORMERR"],
  [2, "SERVFAIL"],
  [3, "NXDOMAIN"],
  [4, "NOTIMP"],
  [5, "REFUSED"],
  [9, "NOTAUTH"],
]);

export function codeName(code: number): string {
  return names.get(code) ?? `code ${code}`;
}
