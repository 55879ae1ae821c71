/** Connects to each internal port of Holdfast, with any certificate or none, and returns the response. */
import { connect as connectPlain } from "node:net";
import { connect as connectByTls, createSecureContext, type SecureContext } from "node:tls";
import { Client } from "pg";
import { Agent, request } from "undici";
import { type CertificateAuthority, issueLeaf } from "../../src/adapters/system/certificate-authority.ts";
import type { Address } from "../../src/core/model/topology.ts";
import { connectorTo } from "../../src/host/trust/connector.ts";
import { Credentials } from "../../src/host/trust/credentials.ts";
import type { Identity } from "../../src/host/trust/identity.ts";

/** null: the client uses plain text. */
export type Shows = SecureContext | null;

export async function contextOf(
  believed: string,
  by: CertificateAuthority,
  identity: Identity,
  at = Date.now(),
): Promise<{ readonly context: SecureContext; readonly leaf: string }> {
  const { certificate, key } = await issueLeaf(by, { identity, hosts: [] }, at);
  const leaf = key + certificate;
  return { context: new Credentials({ leaf, authorities: believed, revoked: "" }).context, leaf };
}

export const nobody = (believed: string): SecureContext =>
  createSecureContext({ ca: believed, minVersion: "TLSv1.3" });

/** The response of an agent or an edge's admin port to the shared token: "answered", or the reason for a refusal. */
export async function askHttp(
  { host, port }: Address,
  shows: Shows,
  token: string,
  path: string,
  body?: object,
): Promise<string> {
  const credentials = shows && { context: shows };
  const trust = { credentials, isRequired: false, onChange: () => undefined };
  const dispatcher = new Agent({ connect: connectorTo(trust, 5000, () => ({})) });
  try {
    const answer = await request(`http://${host}:${port}${path}`, {
      dispatcher,
      method: body ? "POST" : "GET",
      body: body ? JSON.stringify(body) : null,
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    });
    const text = await answer.body.text();
    return answer.statusCode < 400 ? "answered" : text;
  } finally {
    await dispatcher.destroy();
  }
}

/** A gate that accepts another region's edge sends nothing, and waits for its client. */
export function askGate(place: Address, shows: Shows): Promise<string> {
  return new Promise((resolve) => {
    const carrier = connectPlain(place);
    const end = (text: string) => {
      carrier.destroy();
      resolve(text);
    };
    carrier.on("error", (error) => end(error.message));
    const timer = setTimeout(() => end("answered"), 1500);
    const hear = (bytes: Buffer) => {
      clearTimeout(timer);
      end(bytes.toString("latin1"));
    };
    carrier.write("HOLDFAST-TLS\n");
    if (shows === null) return void carrier.on("data", hear).write("GET / HTTP/1.1\r\n\r\n");
    connectByTls({ socket: carrier, secureContext: shows, rejectUnauthorized: false })
      .on("error", (error) => end(error.message))
      .on("data", hear);
  });
}

/** Replication, with the right password. */
export async function askPostgres({ host, port }: Address, shows: Shows, password: string): Promise<string> {
  const client = new Client({
    host,
    port,
    user: "replicator",
    password,
    database: "orders",
    connectionTimeoutMillis: 5000,
    ...(shows && { ssl: { secureContext: shows, checkServerIdentity: () => undefined } }),
    ...({ replication: "true" } as object),
  });
  client.on("error", () => undefined);
  try {
    await client.connect();
    await client.query("IDENTIFY_SYSTEM");
    return "answered";
  } catch (error) {
    return (error as Error).message;
  } finally {
    await client.end().catch(() => undefined);
  }
}
