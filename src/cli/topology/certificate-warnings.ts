/** Checks the edges' certificate files that exist on this host, as an edge and its clients would. */

import type { Problem, SourceSpan } from "../../core/config/decoding/problem.ts";
import type { Topology } from "../../core/model/topology.ts";
import { pairOf, warningsWithoutKey } from "../../host/certificate-pair.ts";
import { readBounded } from "../../host/files/bounded-file.ts";

export function certificateWarnings(read: {
  readonly topology: Topology;
  readonly places: ReadonlyMap<string, SourceSpan>;
  readonly file: string;
}): readonly Problem[] {
  const certificates = read.topology.edges.flatMap(({ name, tls, tcpTls }) =>
    Object.entries({ tls, tcpTls }).flatMap(([part, listener]) =>
      (listener?.certificates ?? []).map((files, at) => ({
        ...files,
        path: `Edge/${name} spec.${part}.certificates[${at}]`,
      })),
    ),
  );
  return certificates.flatMap(({ certFile, keyFile, path }) => {
    const span = read.places.get(path);
    const [cert, key] = [readIfHere(certFile), readIfHere(keyFile)];
    if (!span || !cert) return [];
    const location = { file: read.file, path, related: [], ...span };
    try {
      const now = Date.now();
      const warnings = key ? pairOf(cert, key).warningsAt(now) : warningsWithoutKey(cert, now);
      return warnings.map((warning): Problem => ({ severity: "warning", ...warning, ...location }));
    } catch (error) {
      const message = `the edge cannot use the certificate ${certFile} with the key ${keyFile}`;
      return [{ severity: "error", message, hint: (error as Error).message, ...location } satisfies Problem];
    }
  });
}

/** null if the file is not on this host or not readable. */
function readIfHere(path: string): Uint8Array | null {
  try {
    return readBounded(path);
  } catch {
    return null;
  }
}
