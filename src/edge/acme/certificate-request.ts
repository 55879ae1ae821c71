/** Encodes a certificate signing request (PKCS #10, RFC 2986) in DER. CAs take the host names from its subjectAltName extension. */
import { createPublicKey, type KeyObject, sign } from "node:crypto";

const tags = { integer: 0x02, bits: 0x03, bytes: 0x04, id: 0x06, sequence: 0x30, set: 0x31 } as const;
/** The tag of a host name in `GeneralName`. */
const dnsName = 0x82;
/** The tag of the request's attributes. */
const attributes = 0xa0;

/** 1.2.840.113549.1.9.14, RFC 2985. */
const extensionRequest = der(tags.id, Buffer.from("2a864886f70d01090e", "hex"));
/** 2.5.29.17, RFC 5280. */
const subjectAltName = der(tags.id, Buffer.from("551d11", "hex"));
/** 1.2.840.10045.4.3.2, RFC 5758. */
const ecdsaWithSha256 = der(tags.id, Buffer.from("2a8648ce3d040302", "hex"));

/** `key`: an elliptic-curve private key. */
export function certificateRequest(names: readonly string[], key: KeyObject): Buffer {
  const publicKey = createPublicKey(key).export({ type: "spki", format: "der" });
  const hosts = der(tags.sequence, ...names.map((name) => der(dnsName, Buffer.from(name, "latin1"))));
  const extensions = sequence(sequence(subjectAltName, der(tags.bytes, hosts)));
  const requestInfo = sequence(
    der(tags.integer, Buffer.from([0])),
    // The subject is empty, because RFC 2818 deprecated host names in it.
    sequence(),
    publicKey,
    der(attributes, sequence(extensionRequest, der(tags.set, extensions))),
  );
  const signature = Buffer.concat([Buffer.from([0]), sign("sha256", requestInfo, key)]);
  return sequence(requestInfo, sequence(ecdsaWithSha256), der(tags.bits, signature));
}

function sequence(...parts: readonly Uint8Array[]): Buffer {
  return der(tags.sequence, ...parts);
}

function der(tag: number, ...parts: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(parts);

  return Buffer.concat([Buffer.from([tag, ...lengthOctets(content.length)]), content]);
}

function lengthOctets(length: number): number[] {
  if (length < 0x80) return [length];
  if (length < 0x100) return [0x81, length];
  return [0x82, length >> 8, length & 0xff];
}
