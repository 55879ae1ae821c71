/** Which processes an agent responds to, by the certificates that they present in real TLS connections. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createSecureContext } from "node:tls";
import { Agent, request } from "undici";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
} from "../../../../src/adapters/system/certificate-authority.ts";
import { systemClock } from "../../../../src/adapters/system/clock.ts";
import { type Api, createApi } from "../../../../src/agent/api/api.ts";
import type { Address } from "../../../../src/core/model/topology.ts";
import { connectorTo } from "../../../../src/host/trust/connector.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { agentOf, type Identity } from "../../../../src/host/trust/identity.ts";
import type { ClientCredentials } from "../../../../src/host/trust/known-servers.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { fakeHandlers } from "../../../agent/api/fake-handlers.ts";

const token = "the-token-of-all-processes";
const live = new LiveTrust(null);
const clients: Agent[] = [];
let authority: CertificateAuthority;
let api: Api;
let at: Address;

async function credentials(identity: Identity): Promise<Credentials> {
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] });
  return new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked: "" });
}

before(async () => {
  authority = await createCa("orders");
  live.replace(await credentials(agentOf("orders", "eu-west")));
  const trust = { live, topology: "orders" };
  api = createApi({ clock: systemClock, handlers: fakeHandlers(), token, logger: () => undefined, trust });
  at = await api.listen({ host: "127.0.0.1", port: 0 });
});

after(async () => {
  await Promise.all(clients.map((client) => client.destroy()));
  await api.close();
});

/** null: in plain text. */
async function ask(shown: ClientCredentials | null, path: string, body?: object): Promise<string> {
  const trust = { credentials: shown, isRequired: false, onChange: () => undefined };
  const dispatcher = new Agent({ connect: connectorTo(trust, 5000, () => ({})) });
  clients.push(dispatcher);
  const answer = await request(`http://127.0.0.1:${at.port}${path}`, {
    dispatcher,
    method: body ? "POST" : "GET",
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
    body: body ? JSON.stringify(body) : null,
  });
  const text = await answer.body.text();
  return answer.statusCode < 300 ? "answered" : (JSON.parse(text) as { detail: string }).detail;
}

const question = (from: string) => ({ from, dataStore: "orders-db", epoch: 1, revision: 1 });

test("the shared token is valid only with an agent's or an operator's certificate", async () => {
  const operator = { topology: "orders", region: "any", role: "operator", name: "host" } as const;
  assert.equal(await ask(await credentials(operator), "/v1/status"), "answered");
  const nobody = { context: createSecureContext({ ca: authority.certificate }) };
  assert.match(await ask(nobody, "/v1/status"), /presented no certificate/);
  const edge = { topology: "orders", region: "eu-west", role: "edge", name: "edge-west" } as const;
  assert.match(
    await ask(await credentials(edge), "/v1/status"),
    /edge edge-west in eu-west, and agent or operator/,
  );
  assert.match(
    await ask(await credentials(operator), "/v1/peer", question("eu-north")),
    /and agent is expected/,
  );
});

test("an agent can send peer requests only for its own region", async () => {
  const north = await credentials(agentOf("orders", "eu-north"));
  assert.equal(await ask(north, "/v1/peer", question("eu-north")), "answered");
  assert.match(
    await ask(north, "/v1/peer", question("eu-central")),
    /agent of eu-north, and any process of eu-central/,
  );
  const other = await credentials(agentOf("shop", "eu-north"));
  assert.match(await ask(other, "/v1/peer", question("eu-north")), /of the topology shop/);
});

test("plaintext is accepted until every process uses TLS, and always for health checks", async () => {
  assert.equal(await ask(null, "/v1/status"), "answered");
  live.isRequired = true;
  assert.match(await ask(null, "/v1/status"), /sent in plain text/);
  assert.equal(await ask(null, "/livez"), "answered");
  live.isRequired = false;
});
