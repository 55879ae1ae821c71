/** The instances behind an endpoint of a service: where they are listed, how they are reached, and which protocol they speak. */

/** One entry of `endpoints` in `holdfast.yaml`: an instance, or a DNS name for several. */
export interface InstanceSource {
  readonly url: string;
  readonly healthPath: string;
  /** The weight of each instance, relative to the endpoint's others; 0 means no requests. */
  readonly weight: number;
  /** If absent, `url` is the instance. `unknown` is a value from a newer version (FORMAT-2). */
  readonly discover?: "addresses" | "srv" | "unknown" | undefined;
  /** `address:port` of DNS servers. The default is the host's resolver. */
  readonly nameservers?: readonly string[] | undefined;
}

/** What endpoints and routing targets have in common. All of it is absent for one HTTP/1.1 instance that every region reaches. */
export interface InstanceGroup {
  readonly instances?: readonly InstanceSource[] | undefined;
  /**
   * Admin addresses of the region's edges, through which other regions reach the instances. If this field is absent, other
   * regions connect directly.
   */
  readonly relays?: readonly { readonly host: string; readonly port: number }[] | undefined;
  /** The default protocol is HTTP/1.1. */
  readonly protocol?: "http2" | "grpc" | "unknown" | undefined;
  /** The service that gRPC health checks name. By default they check the server as a whole. */
  readonly healthService?: string | undefined;
}

export interface RegionalGroup extends InstanceGroup {
  readonly region: string;
}

export interface Instance {
  /** The instance's URL, which contains an IP address if the instance was discovered. */
  readonly url: string;
  /** The name in the instance's certificate and in the `Host` of health checks. The default is the host of `url`. */
  readonly serverName?: string | undefined;
  readonly healthPath: string;
  /** The relative weight, which is above 0. */
  readonly weight: number;
  /** As in SRV records: an instance gets requests only while none with a lower number is healthy. */
  readonly priority: number;
}

/** Full gRPC method names, such as `/shop.Orders/Get*`. */
export interface GrpcMethods {
  readonly readOnly: readonly string[];
  readonly idempotent: readonly string[];
}

/** A key that is equal for groups with the same instances, in every process. */
export function groupKey({ region, instances = [] }: RegionalGroup): string {
  const sources = instances.map(({ url, healthPath, weight, discover = "", nameservers = [] }) =>
    [url, healthPath, weight, discover, ...nameservers].join(" "),
  );
  return [region, ...sources].join("\n");
}

/** The name that the certificates of discovered instances must have. The targets of SRV records are not trusted (RFC 6125, section 6.2.1). */
export function serverNameOf({ url, discover }: InstanceSource): string {
  const host = url.replace(/^https?:\/\/|:\d+$/g, "");
  return discover === "srv" ? host.replace(/^(_[^.]*\.)+/, "") : host;
}

/** Whether an edge before 0.4, which knows only the `url` of a target, would reach a valid instance there. */
export function isReachedByUrl({ instances, relays, protocol }: InstanceGroup): boolean {
  return relays === undefined && protocol === undefined && instances?.[0]?.discover !== "srv";
}

/** The host as an `Address` has it, without the brackets of IPv6. */
export function hostOfUrl(url: string): string {
  return url.replace(/^https?:\/\/|:\d+$/g, "").replace(/^\[|\]$/g, "");
}
