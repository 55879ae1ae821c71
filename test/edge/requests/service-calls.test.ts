/** Internal services and the context of calls, through a real edge. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import {
  assertInternalRules,
  inside,
  internalNetworks,
  outside,
  send,
  startInternalServices,
} from "../parts/internal-services.ts";
import { signed, table } from "../parts/tables.ts";

const balancer = "127.0.0.3";

async function start(stack: AsyncDisposableStack, deadlineMs?: number): Promise<number> {
  const services = await startInternalServices(stack);
  const stock = { ...services.stock, ...(deadlineMs && { traffic: { deadlineMs } }) };
  const edge = stack.use(
    await startHere(edgeConfig(stack.use(folder()).path, { trustedProxies: [balancer] })),
  );
  await edge.apply(signed(table(1, { services: { ...services, stock }, internalNetworks })));
  return Number(new URL(edge.http).port);
}

test("only internal clients reach an internal service, and pass a context on", async () => {
  await using stack = new AsyncDisposableStack();
  const port = await start(stack);
  await assertInternalRules(port);
  assert.equal((await send(port, outside, "any", "/.holdfast/servez/stock")).status, 404);
});

test("INTERNAL-1: a load balancer in an internal network is no internal client, whichever address it names", async () => {
  await using stack = new AsyncDisposableStack();
  const port = await start(stack);
  for (const headers of [{}, { "x-forwarded-for": inside }])
    assert.equal((await send(port, balancer, "stock", "/", headers)).status, 403);
  const socket = connect({ host: "127.0.0.1", port, localAddress: balancer });
  socket.write(
    `PROXY TCP4 ${inside} 127.0.0.1 1000 80\r\nGET / HTTP/1.1\r\nhost: stock\r\nconnection: close\r\n\r\n`,
  );
  assert.match(await text(socket), /^HTTP\/1\.1 403 /);
});

test("a call gets the shorter of two deadlines, and ends at it", async () => {
  await using stack = new AsyncDisposableStack();
  const port = await start(stack, 60_000);
  const call = (path: string, leftMs: string) =>
    send(port, inside, "stock", path, { "x-holdfast-deadline-ms": leftMs });
  for (const [passed, minutes] of [
    ["600000", 1],
    ["soon", 1],
    ["20000", 0],
  ] as const)
    assert.equal(
      Math.round(Number((await call("/", passed)).body["x-holdfast-deadline-ms"]) / 60_000),
      minutes,
    );
  for (const leftMs of ["0", "-5", "30"])
    assert.equal((await call("/hang", leftMs)).body.code, "HOLDFAST_DEADLINE");
});
