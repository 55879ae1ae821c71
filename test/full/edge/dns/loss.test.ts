/** A client that knows only a name, a real resolver, and a region whose edge is killed. */
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { types } from "../../../../src/core/dns/record.ts";
import { DnsClient } from "../../../../src/lab/dns-client.ts";
import { ask, read } from "../../../core/dns/parts/ask.ts";
import { exchange } from "../../../edge/dns/parts/client.ts";
import { missing, startUnbound } from "../../../edge/dns/parts/peers.ts";
import { dnsOf, tableOf } from "../../../edge/dns/parts/zone.ts";
import { type EdgeProcess, edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const name = "www.shop.example.com";
const dir = folder();
after(() => dir[Symbol.dispose]());

test("a client resolves the surviving region after the other one is lost", {
  skip: missing("unbound"),
}, async (context) => {
  const port = await freePort();
  const regions = { west: ["127.0.1.1"], central: ["127.0.1.2"] };
  const start = (region: keyof typeof regions): Promise<EdgeProcess> => {
    const stateDir = folder();
    after(() => stateDir[Symbol.dispose]());
    const http = { host: regions[region][0] as string, port };
    return startProcess(
      edgeConfig(stateDir.path, { name: `edge-${region}`, region, http, dns: dnsOf({ regions }) }),
    );
  };
  await using west = await start("west");
  await using central = await start("central");
  const ports = [west, central].map(({ dns }) => dns?.port ?? 0);
  for (const edge of [west, central]) await edge.apply(signed(tableOf(1, "west", "central")));
  await using resolver = await startUnbound(join(dir.path, "unbound"), { zone: "shop.example.com", ports });
  /** null: the client still uses the dead region. */
  const addresses = () =>
    exchange(resolver.port, ask(name, types.A, { flags: 0x0100 })).then(
      (answer) => read(answer).answers.length,
      () => null,
    );
  await until(async () => (await addresses()) === 2, "both regions are named");
  const place = { name: "here", edges: [`http://${name}:${port}`], resolver: `127.0.0.1:${resolver.port}` };
  await using client = new DnsClient(place);
  await until(() => 10 < client.answers, "the client gets responses");

  central.child.kill("SIGKILL");
  // The time that the other regions need to detect the loss.
  await pause(2000);
  await west.apply(signed(tableOf(2, "west")));
  await until(async () => (await addresses()) === 1, "only the living region is named");
  const before = client.answers;
  await until(() => before + 10 < client.answers, "the client still gets responses");
  context.diagnostic(`the longest time without an answer was ${Math.round(client.longestMs)} ms`);
});
