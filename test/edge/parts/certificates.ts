/** Self-signed test certificates from openssl; each is its own CA. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface MadeCertificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly pem: string;
}

/** The first of `names` is also the subject. Files with the same `as` are replaced. */
export function makeCertificate(
  folder: string,
  as: string,
  names: readonly string[],
  kind: "ec" | "rsa" = "ec",
): MadeCertificate {
  const certFile = join(folder, `${as}.crt`);
  const keyFile = join(folder, `${as}.key`);
  const made = join(folder, `${as}.made`);
  const alternatives = names.map((name) => `DNS:${name}`).join(",");
  execFileSync(
    "openssl",
    [
      ...["req", "-x509", "-nodes", "-days", "1", "-newkey"],
      ...(kind === "rsa" ? ["rsa:2048"] : ["ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]),
      ...["-subj", `/CN=${names[0]}`, "-addext", `subjectAltName=${alternatives}`],
      ...["-keyout", `${made}.key`, "-out", `${made}.crt`],
    ],
    { stdio: "ignore" },
  );
  writeFileSync(keyFile, readFileSync(`${made}.key`));
  writeFileSync(certFile, readFileSync(`${made}.crt`));
  return { certFile, keyFile, pem: readFileSync(certFile, "utf8") };
}
