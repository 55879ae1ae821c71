/** Builds the health check request for an upstream, as HTTP or gRPC. */
import { healthMethod, healthRequest } from "../../host/instances/grpc-health.ts";
import { hostFieldOf } from "../../host/instances/instance-dialer.ts";
import type { UpstreamRequest } from "./upstream-connection.ts";
import type { UpstreamAddress } from "./upstream-pool.ts";

export function healthRequestOf(address: UpstreamAddress, path: string): UpstreamRequest {
  const headers = ["host", hostFieldOf(address)];
  if (address.protocol !== "grpc") return { method: "GET", path, headers, body: null, bodyLength: null };
  headers.push("content-type", "application/grpc");
  const body = healthRequest(address.healthService ?? "");
  return { method: "POST", path: healthMethod, headers, body, bodyLength: null, isGrpc: true };
}
