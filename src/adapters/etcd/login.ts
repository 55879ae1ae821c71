/** Logs in to etcd, and gets a token for the calls that follow. */
import { type CallOptions, type Client, ConnectError } from "@connectrpc/connect";
import type { Credentials } from "./access.ts";
import { toFailure } from "./failure.ts";
import type { Auth } from "./generated/etcd_pb.js";

/**
 * Returns an empty string if no token is needed, because authentication is off in etcd, or there is no user.
 * `credentials` are tried in order, because a password may change in its file before it changes in etcd.
 */
export async function logIn(
  auth: Client<typeof Auth>,
  credentials: readonly Credentials[],
  options: CallOptions,
): Promise<string> {
  let refusal: unknown = null;
  for (const { user: name, password } of credentials) {
    try {
      return (await auth.authenticate({ name, password }, options)).token;
    } catch (error) {
      if (isAuthenticationOff(error)) return "";
      if (toFailure(error).code !== "HOLDFAST_STORE_DENIED") throw error;
      refusal ??= error;
    }
  }
  if (refusal !== null) throw refusal;
  return "";
}

function isAuthenticationOff(error: unknown): boolean {
  return error instanceof ConnectError && error.rawMessage.includes("authentication is not enabled");
}
