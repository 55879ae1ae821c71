/** Edges order their own certificates from a real ACME CA, which may validate at any of them. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync, statSync, utimesSync } from "node:fs";
import { createServer } from "node:http";
import { Agent, request } from "node:https";
import { connect as connectTcp, type Socket } from "node:net";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import { type AcmeAuthority, startAuthority, whyNoAuthority } from "../../../edge/parts/acme-authority.ts";
import {
  type EdgeHere,
  edgeConfig,
  type Folder,
  folder,
  startHere,
  startProcess,
  until,
} from "../../../edge/parts/edges.ts";
import { hearLog } from "../../../edge/parts/hear-log.ts";
import { type Origin, startOrigin } from "../../../edge/parts/origins.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";

const name = "orders.example.com";
const foreign = "elsewhere.example.com";
const [west, central, nobody] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const acmeAccount = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({
  type: "pkcs8",
  format: "pem",
}) as string;

describe("an edge that orders its certificate", { skip: whyNoAuthority }, () => {
  let place: Folder;
  let origin: Origin;
  let authority: AcmeAuthority;
  let edge: EdgeHere;
  let complaints: string[];

  const configOf = (host: string, names = [name]) => {
    const { directory, authorityFile } = authority;
    const acme = { directory, names, authorityFile };
    const common = { certificates: [], acme, minVersion: "TLSv1.2", reloadEveryMs: 60_000 } as const;
    return edgeConfig(join(place.path, host), {
      http: { host, port: 80 },
      tls: { ...common, listen: { host, port: 0 } },
      tcp: { "orders-db": { host, port: 0 } },
      tcpTls: { ...common, required: false },
      acmeAccount,
    });
  };
  const isTold = (words: RegExp) =>
    until(() => complaints.some((each) => words.test(each)), String(words), 10_000).catch((error: Error) =>
      assert.fail(`${error.message}\n${complaints.join("\n")}`),
    );
  const root = () => readFileSync(authority.authorityFile, "utf8");
  const shown = async (at: string): Promise<string> => {
    const { hostname: host, port } = new URL(at);
    const socket = connect({ host, port: Number(port), servername: name, ca: root() });
    return serialOf(socket);
  };
  const kept = () => join(place.path, west, "acme-https.pem");
  /** As if the edge had held the certificate for longer than its whole lifetime. */
  const age = () => utimesSync(kept(), 0, Date.now() / 1000 - 48 * 3600);

  before(async () => {
    ({ complaints } = hearLog());
    place = folder();
    origin = await startOrigin((_incoming, response) => response.end("served"));
    authority = await startAuthority(place.path, { [name]: central, [foreign]: nobody });
  });
  after(async () => {
    await edge?.[Symbol.asyncDispose]();
    await authority?.end();
    await origin?.[Symbol.asyncDispose]();
    place?.[Symbol.dispose]();
  });

  test("serves plain HTTP meanwhile, and reports why there is no certificate yet and how to fix it", async () => {
    edge = await startHere(configOf(west));
    await edge.apply(signed(table(1, { services: { orders: service([target("west", origin.port)]) } })));
    await isTold(/no certificate for orders\.example\.com: .*connect.*; route port 80 of the name to/);
    assert.equal(await (await fetch(`${edge.http}/orders/`)).text(), "served");
    await assert.rejects(shown(edge.https));
    assert.match(await edge.metrics(), /certificate_refused\{certificate="[^"]*acme-https\.pem"\} 1/);
  });

  test("the CA can validate the challenge at another region's edge with several workers", async () => {
    mkdirSync(join(place.path, central));
    await using other = await startProcess({ ...configOf(central), processes: 2 });
    // Its workers load the certificate independently, so a second handshake could still fail.
    let its = "";
    await until(async () => {
      its = await shown(other.https).catch(() => "");
      return its !== "";
    }, "the other edge has its own");
    await edge.reload();
    await until(
      () =>
        shown(edge.https).then(
          () => true,
          () => false,
        ),
      "the edge has a certificate",
    );
    const own = await shown(edge.https);
    assert.notEqual(own, its);
    assert.equal(statSync(kept()).mode & 0o777, 0o600);
    assert.equal(await shownToSql(edge.tcp["orders-db"], root()), own);

    age();
    let asked = 0;
    let isRenewed = false;
    const requests = (async () => {
      while (!isRenewed) {
        assert.equal(await get(edge.https, root()), 200);
        asked++;
      }
    })();
    await edge.reload();
    await until(async () => (await shown(edge.https)) !== own, "the edge has another certificate");
    isRenewed = true;
    await requests;
    assert.notEqual(asked, 0);
    assert.match(await edge.metrics(), /certificate_refused\{certificate="[^"]*acme-https\.pem"\} 0/);
  });

  test("the CA's reason for a refusal is reported", async () => {
    const stranger = createServer((_incoming, response) => response.end("who?")).listen(80, nobody);
    try {
      await using _refused = await startHere(configOf("127.0.0.4", [foreign]));
      await isTold(/no certificate for elsewhere\.example\.com: .*will not issue.*; route port 80/i);
    } finally {
      stranger.close();
      stranger.closeAllConnections();
    }
  });

  test("while the CA is down, clients get the last good certificate, even after a restart", async () => {
    const own = await shown(edge.https);
    await authority.end();
    age();
    complaints.length = 0;
    await edge.reload();
    await isTold(/no process listens there.* Clients get the old certificate, which expires on/);
    assert.equal(await shown(edge.https), own);
    await edge[Symbol.asyncDispose]();
    edge = await startHere(configOf(west));
    assert.equal(await shown(edge.https), own);
  });
});

async function serialOf(socket: TLSSocket): Promise<string> {
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

/** Like libpq, it requests encryption first. */
async function shownToSql(at: { host: string; port: number } | undefined, ca: string): Promise<string> {
  const socket: Socket = connectTcp(at?.port ?? 0, at?.host);
  socket.write(Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]));
  const [answer] = (await once(socket, "data")) as [Buffer];
  assert.equal(answer.toString(), "S");
  return serialOf(connect({ socket, servername: name, ca, ALPNProtocols: ["postgresql"] }));
}

function get(at: string, ca: string): Promise<number | undefined> {
  return new Promise((resolve, reject) => {
    const agent = new Agent({ ca, servername: name });
    request(`${at}/orders/`, { agent }, (answer) => {
      answer.resume().on("end", () => {
        agent.destroy();
        resolve(answer.statusCode);
      });
    })
      .on("error", reject)
      .end();
  });
}
