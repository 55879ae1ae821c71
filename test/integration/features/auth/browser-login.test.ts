/** The agent's part in a console login: who may start and finish one, and where its cookie is valid. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "../../../../src/adapters/system/clock.ts";
import { logInAtProvider } from "../../../../src/cli/login/provider-login.ts";
import type { PublicProvider } from "../../../../src/core/model/access/users.ts";
import { beginLogin, discoverProvider, whyLoginFailed } from "../../../../src/features/auth/browser-login.ts";
import { claimsOf } from "../../../../src/features/auth/identity-provider.ts";
import { browse, startProvider } from "../../../cli/identity-provider.ts";
import { openRegion, openSharedStore } from "../../../features/auth/region.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("a console login sets a cookie that is valid only for the console's own pages", async (t) => {
  const root = temporaryDirectory(t);
  const store = await openSharedStore(root);
  const west = await openRegion(root, "west", store);
  const provider = await startProvider("holdfast");
  // The browser's redirect target, which displays its own URL.
  const page = createServer(({ url }, response) => response.end(url));
  await once(page.listen(0, "127.0.0.1"), "listening");
  t.after(async () => {
    provider.close();
    page.close();
    page.closeAllConnections();
    await west.close();
    await store.close();
  });
  const { issuer } = provider;
  const groups = { sre: "operator" } as const;
  const set = { act: "provider", issuer, clientId: "holdfast", claim: "email", groups } as const;
  assert.equal((await west.change(west.secrets.token, set)).status, 200);

  const host = `127.0.0.1:${(page.address() as AddressInfo).port}`;
  const origin = `http://${host}`;
  const ask = (method: string, path: string, cookie: string, from: string, body: object | null = {}) =>
    west.send(method, path, { host, origin: from, cookie, "content-type": "application/json" }, body);

  assert.equal((await ask("POST", "/v1/login/begin", "", "http://127.0.0.1:1")).status, 403);
  const begun = await ask("POST", "/v1/login/begin", "", origin);
  const { url } = (await begun.json()) as { readonly url: string };
  const login = cookieOf(begun);
  assert.match(url, /code_challenge_method=S256/);
  const back = await browse(url, "sre@example.com");
  const answer = back.slice(back.indexOf("?"));

  const end = (cookie: string) => ask("POST", "/v1/login/end", cookie, origin, { answer });
  assert.equal((await end("")).status, 401, "another browser cannot end it");
  const ended = await end(login);
  const reported = await ended.text();
  assert.equal(ended.status, 200, reported);
  assert.equal(JSON.parse(reported).name, "sre@example.com");
  const session = cookieOf(ended, "holdfast-session");
  assert.ok(!reported.includes(session.split("=")[1] ?? ""), "no script sees the session");
  assert.match(ended.headers.getSetCookie().join("\n"), /holdfast-session.*HttpOnly; SameSite=Strict/);
  assert.equal((await end(login)).status, 401, "a code counts once");

  const drain = { percent: 0, by: "x" };
  const see = await ask("GET", "/v1/me", session, "", null);
  assert.equal(((await see.json()) as { readonly name: string }).name, "sre@example.com");
  assert.equal((await ask("PUT", "/v1/drains/west", session, origin, drain)).status, 200);
  for (const other of ["http://127.0.0.1:1", "null", ""])
    assert.equal((await ask("PUT", "/v1/drains/west", session, other, drain)).status, 401, other);
  // COOKIE-1
  const name = session.split("=")[0];
  assert.equal((await ask("GET", "/v1/me", `${name}=${west.secrets.token}`, "", null)).status, 401);
});

test("concurrent logins at the identity provider are limited", async (t) => {
  const silent = createServer();
  await once(silent.listen(0, "127.0.0.1"), "listening");
  t.after(() => silent.close());
  const issuer = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const begin = () => beginLogin({ issuer, clientId: "holdfast" }, "https://agent/console/");
  const first = Promise.allSettled(Array.from({ length: 8 }, begin));
  await assert.rejects(begin(), /too many logins/);
  await first;
  await assert.rejects(begin(), /the login at .* failed/, "there is room again");
  silent.closeAllConnections();
});

function cookieOf(response: Response, named = "holdfast-"): string {
  const line = response.headers.getSetCookie().find((one) => one.startsWith(named)) ?? "";
  return line.split(";")[0] ?? "";
}

test("a provider that requires a client secret gets it from the agent, and users never see it", async (t) => {
  const root = temporaryDirectory(t);
  const store = await openSharedStore(root);
  const west = await openRegion(root, "west", store);
  const secret = "a secret of tests";
  const provider = await startProvider("holdfast", secret);
  t.after(async () => {
    provider.close();
    await west.close();
    await store.close();
  });
  const { issuer } = provider;
  const set = {
    act: "provider",
    issuer,
    clientId: "holdfast",
    claim: "email",
    groups: { sre: "operator" },
  } as const;
  assert.equal((await west.change(west.secrets.token, set)).status, 200);
  const logIn = async () => {
    const reported = await west.send("GET", "/v1/login", {}, null);
    const text = await reported.text();
    assert.ok(!text.includes(secret));
    const { provider: place } = JSON.parse(text) as { readonly provider: PublicProvider };
    let browsing: Promise<string> | undefined;
    const say = (line: string) => {
      browsing = browse(line.replace(/^Open /, ""), "sre@example.com");
    };
    const body = await logInAtProvider({ ...place, how: "browser", report: say });
    await browsing;
    return await west.send("POST", "/v1/login", { "content-type": "application/json" }, body);
  };
  await assert.rejects(logIn(), (error) =>
    /authentication failed; .* login-client-secret/.test(whyLoginFailed(error)),
  );
  writeFileSync(join(root, "west", "secrets", "login-client-secret"), `${secret}\n`);
  const answer = await logIn();
  const reported = await answer.text();
  assert.equal(answer.status, 200, reported);
  assert.equal(JSON.parse(reported).name, "sre@example.com");
});

test("an issuer mismatch is reported with the provider's own issuer", async (t) => {
  const provider = await startProvider("holdfast");
  t.after(() => provider.close());
  const place = { issuer: provider.issuer.replace("127.0.0.1", "localhost"), clientId: "holdfast" };
  const why = await discoverProvider(place).then(() => "", whyLoginFailed);
  assert.equal(why, `the provider identifies itself as ${provider.issuer}: use exactly that as the issuer`);
});

test("a login request may carry two large tokens", async (t) => {
  const root = temporaryDirectory(t);
  const store = await openSharedStore(root);
  const west = await openRegion(root, "west", store);
  t.after(async () => {
    await west.close();
    await store.close();
  });
  const token = "x".repeat(50_000);
  const { status, json } = await west.ask("", "POST", "/v1/login", { idToken: token, accessToken: token });
  assert.equal(status, 401, JSON.stringify(json));
});

test("an HTML page in place of the provider's response is reported with its URL and status", async (t) => {
  const server = createServer((_request, response) =>
    response.writeHead(403, { "content-type": "text/html" }).end("<h1>Forbidden</h1>"),
  ).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const why = await discoverProvider({ issuer, clientId: "holdfast" }).then(() => "", whyLoginFailed);
  assert.match(why, /openid-configuration answered with status 403 and text\/html/);
});

test("a provider that signs with the client secret causes advice to use a signing key", async () => {
  const provider = { issuer: "http://127.0.0.1:9", clientId: "holdfast", claim: "email", groups: {} };
  const idToken = `${Buffer.from('{"alg":"HS256"}').toString("base64url")}.e30.c2lnbmVk`;
  await assert.rejects(claimsOf(systemClock, provider, { idToken }), /give the client a signing key/);
});
