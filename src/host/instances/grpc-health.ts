/** The messages of the gRPC health checking protocol, `grpc.health.v1`. Each has one field, so no protobuf library is needed. */

export const healthMethod = "/grpc.health.v1.Health/Check";

const serving = 1;
const statusNames = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];
const unimplemented = "12";

/**
 * `service` has at most 127 ASCII characters, so that its length fits one byte. "" checks the whole server.
 */
export function healthRequest(service: string): Buffer {
  const message = service === "" ? [] : [0x0a, service.length, ...Buffer.from(service, "latin1")];
  return Buffer.from([0, 0, 0, 0, message.length, ...message]);
}

/**
 * Returns "" if the server is serving. A server without the health service counts as healthy, as for gRPC's
 * own clients, unless a service is named.
 */
export function whyNotServing(service: string, grpcStatus: string | undefined, body: Buffer): string {
  if (grpcStatus === unimplemented && service === "") return "";
  if (grpcStatus !== "0") return `grpc-status ${grpcStatus ?? "is missing"}`;
  const status = body[0] === 0 && body[5] === 0x08 ? (body[6] ?? 0) : 0;
  return status === serving ? "" : `${statusNames[status] ?? status}, expected SERVING`;
}
