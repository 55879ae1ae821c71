/** Describes network errors in plain words. */

const messagesByCode: Readonly<Record<string, string>> = {
  ECONNREFUSED: "no process listens there",
  ECONNRESET: "the connection was reset",
  EHOSTUNREACH: "no route to the host",
  ENETUNREACH: "no route to the host",
  ENOTFOUND: "its host name is unknown",
  EAI_AGAIN: "its host name cannot be resolved",
  UND_ERR_SOCKET: "the connection was closed before the answer was complete",
  UND_ERR_CONNECT_TIMEOUT: "no connection in time",
};

/** Whether the request certainly never left this host, because there was no connection for it. */
export function wasNeverSent(error: unknown): boolean {
  const inner = error instanceof AggregateError ? (error.errors[0] as unknown) : error;
  const { code, syscall = "" } = inner as NodeJS.ErrnoException;
  return code === "UND_ERR_CONNECT_TIMEOUT" || ["connect", "getaddrinfo"].includes(syscall);
}

export function describeNetworkError(error: unknown, timeoutMs: number | null): string {
  if (!(error instanceof Error)) return String(error);
  if (error.name === "TimeoutError" || error.name === "AbortError") {
    return timeoutMs === null ? "no answer in time" : `no answer within ${timeoutMs} ms`;
  }
  const inner = error instanceof AggregateError ? (error.errors[0] as unknown) : error;
  const code = (inner as NodeJS.ErrnoException).code ?? "";
  return messagesByCode[code] ?? (inner as Error).message;
}
