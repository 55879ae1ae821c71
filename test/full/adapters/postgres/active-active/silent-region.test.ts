/** A region whose packets vanish is reported as behind before any query has timed out. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

test("the lag of a silent region grows while its connections are still open", async () => {
  const [{ binDir } = { binDir: "" }] = await installations();
  await using lab = await Lab.make(binDir, ["pg-a"], undefined, true);
  await lab.cluster(0);
  const servers: Socket[] = [];
  let closed = 0;
  await using proxy = createServer((client) => {
    const server = connect(lab.member("pg-a").address);
    servers.push(server);
    client.pipe(server).pipe(client);
    server.on("error", () => client.destroy());
    client.on("error", () => undefined);
    client.on("close", () => {
      closed++;
      server.destroy();
    });
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");
  const world = await SharingWorld.make(lab, ["west", "east"], {});
  Object.assign(world.place("east"), { ports: [(proxy.address() as AddressInfo).port] });
  try {
    for (const name of world.names) world.begin(name);
    await world.untilAllShare();
    closed = 0;
    for (const server of servers) server.unpipe();
    await world.until("it is behind", () => (world.viewOf("west")?.from[0]?.behindMs ?? 0) > 3000, 120_000);
    assert.equal(closed, 0);
    assert.notEqual(world.viewOf("west")?.from[0]?.because, "");
  } finally {
    await world.close();
  }
});
