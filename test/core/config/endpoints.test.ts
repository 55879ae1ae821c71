/** Several instances, discovery, private endpoints and protocols in the topology, and what edges of earlier releases read of them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { apiVersion } from "../../../src/core/config/language.ts";
import { targetOf } from "../../../src/core/traffic/endpoints/instances.ts";
import { compile, exampleText, topologyOf } from "./text.ts";

function withService(endpoints: readonly string[], more = ""): string {
  return `${exampleText("three-regions.yaml")}---
apiVersion: ${apiVersion}
kind: Service
metadata: { name: cart }
spec:
  objectives: { availability: 99%, rto: 1m, rpo: 0s }
  ${more}
  endpoints:
${endpoints.map((endpoint) => `    - { region: eu-west, ${endpoint} }\n`).join("")}`;
}

const endpointsOf = (...given: Parameters<typeof withService>) =>
  topologyOf(withService(...given)).services.find(({ name }) => name === "cart")?.endpoints ?? [];

test("the entries of a region become one endpoint, and a single entry compiles as before", () => {
  const [several, ...others] = endpointsOf([
    "url: http://a.test, weight: 0",
    "url: http://b.test",
    "url: http://c.test",
  ]);
  assert.deepEqual(
    [several?.url, several?.weight, several?.instances?.length, others],
    ["http://b.test", 2, 3, []],
  );
  assert.deepEqual(endpointsOf(["url: http://a.test"]), [
    { region: "eu-west", url: "http://a.test", healthPath: "/healthz", weight: 1 },
  ]);
});

test("an older edge that reads only a target's url gets a usable instance or an invalid host", () => {
  const hostFor = (...given: Parameters<typeof withService>) =>
    endpointsOf(...given).map((endpoint) =>
      new URL(targetOf(endpoint).url).hostname.replace(/^.*\.(invalid)\.$/, "$1"),
    )[0];
  assert.equal(hostFor(["url: http://a.test", "url: http://b.test"]), "a.test");
  assert.equal(hostFor(["url: http://a.test, discover: addresses"]), "a.test");
  assert.equal(hostFor(["url: http://_http._tcp.a.test, discover: srv"]), "invalid");
  assert.equal(hostFor(["url: http://a.test, private: true"]), "invalid");
  assert.equal(hostFor(["url: http://a.test"], "protocol: grpc"), "invalid");
});

test("instances that cannot be discovered or reached are rejected at their line", () => {
  const cases = [
    [withService(["url: http://10.0.0.1, discover: addresses"]), /has no DNS records/, /discover/],
    [withService(['url: "http://_http._tcp.a.test:80", discover: srv']), /name the port/, /discover/],
    [withService(['url: http://a.test, nameservers: ["10.0.0.1:53"]']), /without discover/, /nameservers/],
    [
      withService(['url: http://a.test, discover: srv, nameservers: ["ns.test:53"]']),
      /not an IP address/,
      /nameservers/,
    ],
    [withService(["url: http://a.test, private: true", "url: http://b.test"]), /only some/, /private/],
    [withService(["url: http://a.test", "url: http://a.test"]), /a\.test/, /a\.test/],
    [withService(["url: http://a.test"], "grpc: {}"), /without protocol/, /grpc/],
  ] as const;
  for (const [text, message, line] of cases) {
    const compiled = compile(text);
    const problem =
      compiled.kind === "valid" ? undefined : compiled.problems.find((one) => message.test(one.message));
    assert.match(text.split("\n")[(problem?.line ?? 0) - 1] ?? "", line, String(message));
  }
});
