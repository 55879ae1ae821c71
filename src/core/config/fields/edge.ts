/** How an edge serves requests: the fields, and what they compile to. A field that is absent leaves the edge its own default. */
import type { EdgeServerSettings } from "../../model/topology.ts";
import { byDefault, choice, list, map, object, optional, required, type ValueOf } from "../decoding/shape.ts";
import { absolutePath } from "../decoding/units.ts";
import { assembleEdgeDns, edgeDns } from "./dns-zone.ts";

/** Requests at one upstream: as many as it may have connections. */
const limit = (example: number) => ({ kind: "integer", min: 1, max: 100_000, example }) as const;
const file = (example: string) => ({ kind: "path", example }) as const;

const certificates = optional(
  list(
    object({
      certFile: required(
        file("tls/orders.crt"),
        "PEM file on the edge's machine: the certificate, then its chain.",
      ),
      keyFile: required(file("tls/orders.key"), "PEM file: the private key of the certificate."),
    }),
    1,
  ),
  "The edge picks the certificate that fits the requested host name, or else the first. It reloads the files when they change. Needed without `acme`.",
);
const acme = optional(
  object({
    directory: required(
      {
        kind: "text",
        pattern: "^https://[^\\s/?#@]+(/[^\\s#]*)?$",
        expected: "the address of an ACME directory",
        example: "https://acme-v02.api.letsencrypt.org/directory",
      },
      "ACME directory of the CA. Setting it accepts the CA's terms of service.",
    ),
    names: required(
      list(
        {
          kind: "text",
          pattern: "^(?!.*\\.[0-9]+$)([0-9A-Za-z]([0-9A-Za-z-]{0,61}[0-9A-Za-z])?\\.)+[0-9A-Za-z-]{1,63}$",
          expected: "a full host name without a wildcard, since a CA validates wildcards only by DNS",
          example: "shop.example.com",
        },
        1,
      ),
      "Host names in the certificate. At port 80 of each, the CA must reach the plain listener (`http`) of an edge of this topology.",
    ),
    email: optional(
      {
        kind: "text",
        pattern: "^[^\\s@,?]+@[^\\s@,?]+$",
        expected: "a mail address",
        example: "ops@example.com",
      },
      "Where the CA sends notices about its certificates.",
    ),
    authorityFile: optional(
      file("tls/root.crt"),
      "PEM file on the edge's machine: the root certificate of a private CA. Absent: a public one.",
    ),
  }),
  "The edge orders and renews a certificate by itself, beside those in `certificates`. Each edge has its own.",
);
const minVersion = byDefault(
  choice("TLSv1.2", "TLSv1.3"),
  "TLSv1.2",
  "Oldest version of TLS that the edge accepts.",
);

export const networkList = list(
  {
    kind: "text",
    pattern: "^[0-9A-Fa-f:.]{2,45}(/[0-9]{1,3})?$",
    expected: "an address or a network",
    example: "10.0.0.0/8",
  },
  1,
);

export const servingFields = {
  processes: optional(
    { kind: "count", min: 1, max: 64, or: "auto", example: 4 },
    "Processes that serve requests. Absent: 1. `auto`: one per core. All limits apply to the whole edge, which divides them among its processes.",
  ),
  tls: optional(
    object({
      listen: required({ kind: "address", example: "10.1.0.8:8443" }, "Where HTTPS requests arrive."),
      certificates,
      acme,
      minVersion,
    }),
    "A second listener, for clients over TLS. Absent: plain HTTP only.",
  ),
  tcpTls: optional(
    object({
      certificates,
      acme,
      minVersion,
      required: byDefault({ kind: "boolean" }, "false", "Whether the edge refuses SQL clients without TLS."),
    }),
    "TLS for SQL clients, at the addresses of `tcp` and at the gates beside the edge. Without `certificates` and `acme` the edge shows its certificate from Holdfast's own CA, which names the host of `admin`. Absent: plain connections only.",
  ),
  tcpReads: optional(
    map({ kind: "reference", to: "DataStore" }, { kind: "address", example: "10.1.0.8:5433" }),
    "A second TCP listener for a data store, for clients that only read. It connects them to the nearest standby whose lag is within `readLagMax` of the DataStore, else to the primary. Absent: none.",
  ),
  cache: optional(
    { kind: "boolean" },
    "Whether the edge also serves cached responses while they are fresh, for services with `rules.staleMax` above 0. Absent: only `public` and `immutable` files that were requested without credentials, for five minutes.",
  ),
  concurrency: optional(
    object({
      least: byDefault(
        limit(3),
        "3",
        "Lowest limit. If it is too high, a service with few slow workers gets a queue in which clients time out.",
      ),
      most: byDefault(
        limit(512),
        "512",
        "Highest limit of concurrent requests to one upstream, however fast it responds.",
      ),
    }),
    "Bounds of the concurrency limit that the edge learns for each upstream.",
  ),
  trustedProxies: optional(
    networkList,
    "Load balancers in front of the edge. The edge trusts their `Forwarded` and `X-Forwarded-*` headers and their PROXY protocol, and replaces the headers of all other clients.",
  ),
  dns: optional(
    edgeDns,
    "A DNS server for each DnsZone that names this edge. Absent: the edge serves no DNS queries.",
  ),
} as const;

const serving = object(servingFields);
type Spec = ValueOf<typeof serving>;
type ListenerSpec = Pick<NonNullable<Spec["tls"]>, "certificates" | "acme">;

/** Leaves out each field that the file does not set. */
export function assembleServing(spec: Spec, baseDir: string): EdgeServerSettings {
  const { processes, tls, tcpTls, tcpReads, cache, concurrency, trustedProxies, dns } = spec;
  const placed = <T extends ListenerSpec>({ certificates, acme, ...rest }: T) => ({
    ...rest,
    certificates: (certificates ?? []).map(({ certFile, keyFile }) => ({
      certFile: absolutePath(baseDir, certFile),
      keyFile: absolutePath(baseDir, keyFile),
    })),
    ...(acme && {
      acme: {
        directory: acme.directory,
        names: acme.names,
        ...(acme.email !== null && { email: acme.email }),
        ...(acme.authorityFile !== null && { authorityFile: absolutePath(baseDir, acme.authorityFile) }),
      },
    }),
  });
  return {
    ...(processes !== null && { processes }),
    ...(tls && { tls: placed(tls) }),
    ...(tcpTls && { tcpTls: placed(tcpTls) }),
    ...(tcpReads && { tcpReads }),
    ...(cache !== null && { cache }),
    ...(concurrency && { concurrency }),
    ...(trustedProxies && { trustedProxies }),
    ...(dns && { dns: assembleEdgeDns(dns) }),
  };
}
