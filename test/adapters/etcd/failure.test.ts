/** The advice for an endpoint whose scheme may be wrong. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, ConnectError } from "@connectrpc/connect";
import { nameDeniedMaintenance, toFailure } from "../../../src/adapters/etcd/failure.ts";

const schemeAdvisedFor = (text: string, url: string) =>
  /use (https?):/.exec(toFailure(new ConnectError(text), url).advice)?.[1];

test("a connection that is closed or reset suggests the other scheme, and a refused one does not", () => {
  const closed = "Client network socket disconnected before secure TLS connection was established";
  for (const text of [closed, "read ECONNRESET", "write EPIPE"])
    assert.equal(schemeAdvisedFor(text, "https://etcd:2379"), "http", text);
  assert.equal(schemeAdvisedFor("read ECONNRESET", "http://etcd:2379"), "https");
  assert.equal(schemeAdvisedFor("connect ECONNREFUSED", "https://etcd:2379"), undefined);
});

test("the advice for a denied maintenance call names the root role, and for a denied key the key prefix", async () => {
  const refusal = new ConnectError("etcdserver: permission denied", Code.PermissionDenied);
  const named = await nameDeniedMaintenance(() => Promise.reject(refusal))({} as never).catch(toFailure);
  assert.ok("advice" in named);
  assert.deepEqual([named.code, /role root/.test(named.advice)], ["HOLDFAST_STORE_DENIED", true]);
  assert.match(toFailure(refusal).advice, /prefix/);
});
