/**
 * Issues one certificate or CRL in a short-lived thread, because loading the library takes 250 ms and about
 * 20 MB.
 */
import "reflect-metadata";
import { createPublicKey, randomBytes, webcrypto } from "node:crypto";
import { parentPort, workerData } from "node:worker_threads";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  GeneralName,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
  X509CrlGenerator,
  X509CrlReason,
} from "@peculiar/x509";
import type { IssuingOrder } from "./certificate-authority.ts";

type Key = webcrypto.CryptoKey;

const { subtle } = webcrypto;
/** Read by every OpenSSL that PostgreSQL 15 to 19 is built with. */
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
/** Certificates are backdated by this much. */
const clockSkewMs = 3_600_000;

async function issue(order: IssuingOrder): Promise<readonly string[]> {
  switch (order.kind) {
    case "authority": {
      const keys = await subtle.generateKey(algorithm, true, ["sign", "verify"]);
      const certificate = await X509CertificateGenerator.createSelfSigned(
        {
          ...serialAndValidity(order),
          // PostgreSQL reports only the issuer's name for a connection, so each CA gets a unique one.
          name: [{ OU: [randomBytes(6).toString("hex")] }, { CN: [order.commonName] }],
          keys,
          signingAlgorithm: algorithm,
          extensions: [
            new BasicConstraintsExtension(true, 0, true),
            new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
            await SubjectKeyIdentifierExtension.create(keys.publicKey, false, webcrypto),
            new SubjectAlternativeNameExtension([new GeneralName("url", order.uri)]),
          ],
        },
        webcrypto,
      );
      return [pemOf(certificate.toString("pem")), await privatePem(keys.privateKey)];
    }
    case "leaf": {
      const generatedKeys =
        order.publicKey === null ? await subtle.generateKey(algorithm, true, ["sign", "verify"]) : null;
      const publicKey = generatedKeys?.publicKey ?? (await importPublic(order.publicKey ?? ""));
      const authority = new X509Certificate(order.authority.certificate);
      const certificate = await X509CertificateGenerator.create(
        {
          ...serialAndValidity(order),
          subject: [{ CN: [order.commonName] }],
          issuer: authority.subjectName,
          publicKey,
          signingKey: await importPrivate(order.authority.key),
          signingAlgorithm: algorithm,
          extensions: [
            new BasicConstraintsExtension(false, undefined, true),
            new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
            new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
            new SubjectAlternativeNameExtension([
              new GeneralName("url", order.uri),
              ...order.hosts.map((host) => new GeneralName(/^[\d.]+$|:/.test(host) ? "ip" : "dns", host)),
            ]),
            await AuthorityKeyIdentifierExtension.create(authority.publicKey, false, webcrypto),
          ],
        },
        webcrypto,
      );
      return [
        pemOf(certificate.toString("pem")),
        generatedKeys === null ? "" : await privatePem(generatedKeys.privateKey),
      ];
    }
    case "extension": {
      const old = new X509Certificate(order.certificate);
      const certificate = await X509CertificateGenerator.create(
        {
          ...serialAndValidity(order),
          // A clock that is years ahead must not produce a certificate that is not valid yet.
          notBefore: old.notBefore,
          subject: old.subjectName,
          issuer: old.issuerName,
          publicKey: old.publicKey,
          signingKey: await importPrivate(order.authority.key),
          signingAlgorithm: algorithm,
          extensions: old.extensions,
        },
        webcrypto,
      );
      return [pemOf(certificate.toString("pem"))];
    }
    case "revocation": {
      const authority = new X509Certificate(order.authority.certificate);
      const list = await X509CrlGenerator.create(
        {
          issuer: authority.subject,
          // Backdated to the CA's start, because a host with a slow clock would otherwise refuse every peer.
          thisUpdate: authority.notBefore,
          // Valid until it is replaced, because an expired CRL would block connections.
          nextUpdate: new Date(order.at + order.forMs),
          signingKey: await importPrivate(order.authority.key),
          signingAlgorithm: algorithm,
          // Successive CAs may share a name, so OpenSSL selects the CRL by key identifier.
          extensions: [await AuthorityKeyIdentifierExtension.create(authority.publicKey, false, webcrypto)],
          entries: order.serials.map((serialNumber) => ({
            serialNumber,
            revocationDate: new Date(order.at),
            reason: X509CrlReason.unspecified,
          })),
        },
        webcrypto,
      );
      return [pemOf(list.toString("pem"))];
    }
    default:
      return order satisfies never;
  }
}

function serialAndValidity({ at, forMs }: { readonly at: number; readonly forMs: number }) {
  // Positive, and never 0 in front (RFC 5280, 4.1.2.2).
  const serialNumber = `4${randomBytes(16).toString("hex").slice(1)}`;
  return { serialNumber, notBefore: new Date(at - clockSkewMs), notAfter: new Date(at + forMs) };
}

async function privatePem(key: Key): Promise<string> {
  const der = Buffer.from(await subtle.exportKey("pkcs8", key)).toString("base64");
  return `-----BEGIN PRIVATE KEY-----\n${der.replace(/.{64}(?=.)/g, "$&\n")}\n-----END PRIVATE KEY-----\n`;
}

function importPrivate(pem: string): Promise<Key> {
  const der = Buffer.from(pem.replace(/-----[^-]+-----|\s/g, ""), "base64");
  return subtle.importKey("pkcs8", der, algorithm, false, ["sign"]);
}

function importPublic(pem: string): Promise<Key> {
  const der = createPublicKey(pem).export({ type: "spki", format: "der" });
  return subtle.importKey("spki", der, algorithm, true, ["verify"]);
}

/** OpenSSL expects the PEM label "X509 CRL", but the library writes "CRL". */
const pemOf = (pem: string) => `${pem.trim().replaceAll(/(?<=-----(?:BEGIN|END) )CRL/g, "X509 CRL")}\n`;

parentPort?.postMessage(await issue(workerData as IssuingOrder));
