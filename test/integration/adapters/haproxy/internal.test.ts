/** A real HAProxy keeps services internal by the same rules as an edge. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { HaproxyRouter } from "../../../../src/adapters/haproxy/haproxy-router.ts";
import type { HaproxyLayout } from "../../../../src/adapters/haproxy/layout.ts";
import { prepareFiles } from "../../../../src/adapters/haproxy/prepare.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { accept } from "../../../../src/core/traffic/accept.ts";
import { sha256, verifyTable } from "../../../../src/edge/table/signature.ts";
import { skip, startHaproxy } from "../../../adapters/haproxy/place.ts";
import { folder } from "../../../edge/parts/edges.ts";
import {
  assertInternalRules,
  internalNetworks,
  outside,
  send,
  startInternalServices,
} from "../../../edge/parts/internal-services.ts";
import { keys, signed, table } from "../../../edge/parts/tables.ts";

/** Unless `isReloaded`, HAProxy runs with the configuration from before the services became internal. */
async function start(stack: AsyncDisposableStack, isReloaded: boolean): Promise<number> {
  const services = await startInternalServices(stack);
  const before: HaproxyLayout = {
    name: "haproxy",
    region: "west",
    bind: { host: "127.0.0.1", port: await freePort() },
    folder: stack.use(folder()).path,
    services: Object.entries(services).map(([name, route]) => ({ name, ...route, tryTimeoutMs: 5000 })),
  };
  const layout = { ...before, internalNetworks };
  await prepareFiles(isReloaded ? layout : before);
  stack.use(await startHaproxy(isReloaded ? layout : before));
  const router = new HaproxyRouter(layout, {
    verify: (one) => verifyTable(one, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (_table, { targets }) => targets,
  });
  stack.defer(() => router.close());
  const { kind } = await router.apply(
    signed(table(1, { services, internalNetworks })),
    AbortSignal.timeout(20_000),
  );
  assert.equal(kind, "applied");
  return layout.bind.port;
}

test("only internal clients reach an internal service, and pass a context on", { skip }, async () => {
  await using stack = new AsyncDisposableStack();
  await assertInternalRules(await start(stack, true));
});

test("until its reload, HAProxy does not serve a service that has become internal", { skip }, async () => {
  await using stack = new AsyncDisposableStack();
  const port = await start(stack, false);
  assert.equal((await send(port, outside, "stock", "/")).status, 503);
  assert.equal((await send(port, outside, "shop.test", "/")).status, 200);
});
