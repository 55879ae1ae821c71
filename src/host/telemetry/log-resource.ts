/** Fields that tell which process wrote a line of a log. Their names are those of its spans and metrics. */

export type LogResource = Readonly<Record<string, string>>;

export function logResource(
  process: "agent" | "edge" | "fencer" | "run",
  version: string,
  region: string,
  instance?: string,
): LogResource {
  return {
    "service.name": `holdfast-${process}`,
    "service.version": version,
    ...(instance !== undefined && { "service.instance.id": instance }),
    ...(region !== "" && { "holdfast.region": region }),
  };
}
