/** How an invited host asks the one that invited it. */
import { X509Certificate } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { text } from "node:stream/consumers";
import type { TLSSocket } from "node:tls";
import type { JoinRequest, JoinResponse } from "../../agent/process/join/protocol.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { version } from "../../core/model/version.ts";
import { pinOf, type Token } from "./token.ts";

export function pinIn(pem: string): string {
  return pinOf(new X509Certificate(pem).raw);
}

const responseTimeoutMs = 10_000;
/** In the step `take`, the inviter issues all certificates of a witness, each in a new thread. That is slow on a busy host. */
const issuesWithinMs = 60_000;

/**
 * Rejects with HOLDFAST_AGENT_UNREACHABLE or HOLDFAST_INVITER_UNKNOWN. Only the host that made the token gets
 * the request.
 */
export function callInviter(token: Token, joinRequest: Omit<JoinRequest, "secret">): Promise<JoinResponse> {
  return sendRequest(
    token,
    joinRequest,
    async (response) => JSON.parse(await text(response)) as JoinResponse,
  );
}

/**
 * Measures the bytes per second from the inviter. An inviter that has reported the requirements supports this
 * request.
 */
export function timeInviter(token: Token, guest: string): Promise<number> {
  return sendRequest(token, { guest, step: "load" }, async (response) => {
    const beganAt = performance.now();
    let bytes = 0;
    for await (const piece of response) bytes += (piece as Buffer).length;
    return (bytes * 1000) / (performance.now() - beganAt);
  });
}

function sendRequest<T>(
  { address, pin, secret }: Token,
  joinRequest: Omit<JoinRequest, "secret">,
  read: (response: IncomingMessage) => Promise<T>,
): Promise<T> {
  const where = formatAddress(address);
  const withinMs = joinRequest.step === "take" ? issuesWithinMs : responseTimeoutMs;
  const body = JSON.stringify({ version, ...joinRequest, secret } satisfies JoinRequest);
  return new Promise((resolve, reject) => {
    const fail = (error: Error) =>
      reject(
        error instanceof HoldfastError
          ? error
          : new HoldfastError(
              "HOLDFAST_AGENT_UNREACHABLE",
              `${where}, where the invitation was made, does not answer: ${whySilent(error, withinMs)}`,
              error,
            ),
      );
    const sent = request({
      host: address.host,
      port: address.port,
      method: "POST",
      path: "/join",
      headers: { "content-type": "application/json", "content-length": Buffer.byteLength(body) },
      // This host knows no CA yet: the token has the certificate's fingerprint, compared before anything is
      // sent.
      rejectUnauthorized: false,
      agent: false,
      signal: AbortSignal.timeout(withinMs),
    });
    sent.on("error", fail);
    sent.on("response", (response) => {
      read(response).then(resolve, fail);
    });
    sent.on("socket", (socket) => {
      socket.once("secureConnect", () => {
        const certificate = (socket as TLSSocket).getPeerX509Certificate();
        if (certificate !== undefined && pinOf(certificate.raw) === pin) sent.end(body);
        else
          sent.destroy(
            new HoldfastError(
              "HOLDFAST_INVITER_UNKNOWN",
              `${where} is not the host that made this token: its certificate does not match. Nothing was sent to it`,
            ),
          );
      });
    });
  });
}

function whySilent(error: Error, withinMs: number): string {
  if (error.name !== "AbortError") return error.message;
  return `no response within ${withinMs / 1000} s; a firewall may block this port`;
}
