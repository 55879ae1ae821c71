/** Plain HTTP requests for the console of an agent that uses TLS. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { createCa, issueLeaf } from "../../src/adapters/system/certificate-authority.ts";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { type Api, createApi } from "../../src/agent/api/api.ts";
import { Credentials } from "../../src/host/trust/credentials.ts";
import { agentOf } from "../../src/host/trust/identity.ts";
import { LiveTrust } from "../../src/host/trust/live-trust.ts";
import { fakeHandlers } from "../agent/api/fake-handlers.ts";

let api: Api;
let host = "";

before(async () => {
  const authority = await createCa("shop");
  const { certificate, key } = await issueLeaf(authority, {
    identity: agentOf("shop", "eu-west"),
    hosts: [],
  });
  const live = new LiveTrust(
    new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked: "" }),
  );
  live.isRequired = true;
  const trust = { live, topology: "shop" };
  api = createApi({
    clock: systemClock,
    handlers: fakeHandlers(),
    token: "a-test",
    logger: () => undefined,
    trust,
  });
  const { port } = await api.listen({ host: "127.0.0.1", port: 0 });
  host = `127.0.0.1:${port}`;
});

after(() => api.close());

test("a plain HTTP request is redirected to exactly the same URL over HTTPS", async () => {
  for (const address of [
    "/console/?code=a%2Fb&state=c+d",
    "/console/?error=access_denied&error_description=%C3%A4",
    "/console/caf%C3%A9",
    "/console/",
  ]) {
    const answer = await fetch(`http://${host}${address}`, { redirect: "manual" });
    assert.deepEqual([answer.status, answer.headers.get("location")], [308, `https://${host}${address}`]);
  }
});
