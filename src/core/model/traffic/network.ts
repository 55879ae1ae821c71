/** Parses IP addresses and CIDR networks, such as `10.0.0.0/8` and `2001:db8::/32`, and tests membership. */

export interface Network {
  /** Eight words of 16 bits; IPv4 as `::ffff:a.b.c.d` (RFC 4291 section 2.5.5.2). */
  readonly words: readonly number[];
  /** The prefix length, out of 128 bits. */
  readonly bits: number;
}

/** Returns null for invalid input. An address without a prefix length matches only itself. */
export function parseNetwork(cidr: string): Network | null {
  const [address = "", length, ...more] = cidr.split("/");
  const words = parseIp(address);
  if (words === null || more.length > 0) return null;
  const isIpv4 = !address.includes(":");
  const maxBits = isIpv4 ? 32 : 128;
  if (length !== undefined && !/^\d{1,3}$/.test(length)) return null;
  const bits = length === undefined ? maxBits : Number(length);
  return bits <= maxBits ? { words, bits: isIpv4 ? bits + 96 : bits } : null;
}

export function inNetwork(network: Network, address: string): boolean {
  const words = parseIp(address);
  if (words === null) return false;
  let remainingBits = network.bits;
  for (let index = 0; index < 8 && remainingBits > 0; index++, remainingBits -= 16) {
    const mask = remainingBits < 16 ? (0xffff << (16 - remainingBits)) & 0xffff : 0xffff;
    if (((words[index] as number) & mask) !== ((network.words[index] as number) & mask)) return false;
  }
  return true;
}

export function inAnyNetwork(networks: readonly string[], address: string): boolean {
  return networks.map(parseNetwork).some((network) => network !== null && inNetwork(network, address));
}

/** Parses an IP address into eight 16-bit words, as in `Network`. Returns null if the text is not an address. */
export function parseIp(text: string): readonly number[] | null {
  const address = text.replace(/%.*$/, "");
  if (!address.includes(":")) {
    const tail = parseDotted(address);
    return tail && [0, 0, 0, 0, 0, 0xffff, ...tail];
  }
  const [before = "", after, ...more] = address.split("::");
  if (more.length > 0) return null;
  const head = wordsOf(before);
  const tail = after === undefined ? [] : wordsOf(after);
  if (head === null || tail === null) return null;
  const missing = 8 - head.length - tail.length;
  if (after === undefined ? missing !== 0 : missing < 1) return null;
  return [...head, ...Array.from({ length: missing }, () => 0), ...tail];
}

function wordsOf(text: string): readonly number[] | null {
  if (text === "") return [];
  const words: number[] = [];
  const parts = text.split(":");
  for (const [index, part] of parts.entries()) {
    const dotted = index === parts.length - 1 ? parseDotted(part) : null;
    if (dotted !== null) words.push(...dotted);
    else if (/^[0-9a-f]{1,4}$/i.test(part)) words.push(Number.parseInt(part, 16));
    else return null;
  }
  return words.length <= 8 ? words : null;
}

function parseDotted(text: string): readonly number[] | null {
  const match = /^(\d{1,3})\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/.exec(text);
  const bytes = match?.slice(1).map(Number);
  if (!bytes || bytes.some((byte) => 255 < byte)) return null;
  const [a, b, c, d] = bytes as [number, number, number, number];
  return [a * 256 + b, c * 256 + d];
}

/** The same address may be written in several ways (IPv6). */
export function isSameIp(one: string, other: string): boolean {
  return one === other || (parseIp(one) ?? one).toString() === (parseIp(other) ?? other).toString();
}
