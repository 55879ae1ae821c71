/** The guide's checks, compiled from its text, against a service with a login form. */

import assert from "node:assert/strict";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { parse, parseAllDocuments } from "yaml";
import { CheckSession } from "../../../src/adapters/http/check-session.ts";
import { HttpProber } from "../../../src/adapters/http/prober.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { composed, sha256 } from "../../agent/three-regions.ts";
import { startOrigin } from "../../edge/parts/origins.ts";

function serviceWith(fields: object, baseDir = "/") {
  const documents = parseAllDocuments(composed()).map((document) => document.toJS());
  Object.assign(documents.find(({ kind }) => kind === "Service").spec, fields);
  const source = { text: documents.map((one) => JSON.stringify(one)).join("\n---\n"), file: "test", baseDir };
  const compiled = compileTopology(source, sha256);
  return compiled.kind === "valid" ? compiled.topology.services[0] : undefined;
}

test("a synthetic check logs in with a form's token, a cookie and a secret, and notices a wrong page", async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-check-"));
  const guide = readFileSync(new URL("../../../docs/guide/alerting.md", import.meta.url), "utf8");
  const example = /```yaml\n( *journeys:[^`]*)/.exec(guide)?.[1]?.replace("/etc/holdfast/secrets/", "") ?? "";
  const steps = serviceWith(parse(example), directory.path)?.journeys[0]?.steps ?? [];
  let page = "Signed in as check";
  await using origin = await startOrigin((request, response) => {
    void text(request).then((body) => {
      const form = new URLSearchParams(body);
      const { cookie } = request.headers;
      if (request.url === "/account") return response.end(cookie === "session=1" ? page : "Log in");
      if (request.method === "GET")
        return response
          .setHeader("set-cookie", "form=1; Secure")
          .end('<input name="csrf" value="a&#43;b&#x3D;">');
      const isValid = cookie === "form=1" && form.get("csrf") === "a+b=" && form.get("password") === "p&ss";
      return response
        .writeHead(isValid ? 302 : 403, {
          location: "/account",
          "set-cookie": ["session=1", "form=; Max-Age=0"],
        })
        .end();
    });
  });
  const prober = new HttpProber();
  t.after(() => prober.close());
  const problem = async () =>
    (await prober.journey(`http://127.0.0.1:${origin.port}`, steps, 30_000)).problem;
  assert.match(await problem(), /^step 2 .*check-password/);
  writeFileSync(join(directory.path, "check-password"), "p&ss\n");
  assert.equal(await problem(), "");
  page = "Something went wrong";
  assert.match(await problem(), /^step 3 /);
});

test("a dependency needs a port for TCP and TLS, and none for DNS", () => {
  const urlOf = (url: string) => serviceWith({ dependsOn: [{ name: "a", url }] })?.dependencies?.[0]?.url;
  for (const url of ["tcp://queue:5672", "tls://[::1]:636", "dns://cards.example"])
    assert.equal(urlOf(url), url);
  for (const url of ["tcp://queue", "tls://queue:99999", "dns://cards.example:53"])
    assert.equal(urlOf(url), undefined);
});

test("a value that was captured must match in later steps", () => {
  const session = new CheckSession();
  const step = {
    method: "GET",
    path: "/",
    headers: {},
    body: null,
    expectStatus: 200,
    expectBody: ['"id":"{{id}}"'],
  };
  const passes = (id: string) =>
    session.receive(step, { "content-type": "application/json" }, JSON.stringify({ id })) === null;
  assert.deepEqual(["42", "7", "42"].map(passes), [true, false, true]);
});

test("a latency objective must be one that edges can measure", () => {
  const latencyOf = (within: string) =>
    serviceWith({ objectives: { availability: "99%", rto: "10s", rpo: "0s", latency: { within } } })
      ?.objectives.latency;
  assert.deepEqual(["500ms", "1200ms"].map(latencyOf), [{ withinMs: 500, share: 0.99 }, undefined]);
});
