/** The contract of archive destinations against Azurite, with each kind of credentials, and during faults. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer, type RequestListener, request } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { azureClient } from "../../../../src/adapters/objects/azure-client.ts";
import { keyPrefix } from "../../../../src/adapters/objects/bucket.ts";
import { ContainerObjects } from "../../../../src/adapters/objects/container.ts";
import { openDestination } from "../../../../src/adapters/objects/open.ts";
import type { ArchiveContainer } from "../../../../src/core/model/topology.ts";
import { startAzurite, whyNoAzurite } from "../../../adapters/objects/azurite.ts";
import { keepsItsPromises } from "../../../adapters/objects/contract.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const within = () => AbortSignal.timeout(60_000);
const refused = { code: "HOLDFAST_ARCHIVE_PLACE" };
const open = (to: ArchiveContainer, store: string) => openDestination({ name: "far", to }, store);

async function serve(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  t.after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test("a container of Azure Blob Storage", { skip: whyNoAzurite, timeout: 120_000 }, async (t) => {
  await using azurite = await startAzurite();
  const { place, fileWith, sasWith } = azurite;
  const withSecret = (secret: string) => ({ ...place, credentialsFile: fileWith(secret) });
  const noPauses = { retryForMs: 0, pause: async () => undefined };

  await t.test("keeps the contract with a key, and with a SAS", async () => {
    await keepsItsPromises(open(place, "key"));
    await keepsItsPromises(open(withSecret(await sasWith("rwdl")), "sas"));
  });

  await t.test("removes a blob that has a snapshot", async () => {
    const objects = new ContainerObjects(place, "snapshots");
    await objects.put("wal/1", Buffer.from("WAL"), within());
    await (await azureClient(place)())
      .getBlobClient(`${keyPrefix(place, "snapshots")}wal/1`)
      .createSnapshot();
    assert.deepEqual([await objects.remove("wal/1", within()), await objects.list("", within())], [true, []]);
  });

  await t.test("lists every page, and from a name on", async () => {
    const objects = new ContainerObjects(place, "many");
    const names = Array.from({ length: 520 }, (_, at) => `wal/${String(at).padStart(4, "0")}`);
    await Promise.all(names.map((name) => objects.put(name, Buffer.from(name), within())));
    for (const after of [-1, 9, 510])
      assert.deepEqual(
        (await objects.list("wal/", within(), names[after])).map(({ name }) => name),
        names.slice(after + 1),
      );
  });

  await t.test("is write-only with a SAS that may neither read, list nor delete", async () => {
    const objects = new ContainerObjects(withSecret(await sasWith("cw")), "blind");
    assert.equal(await objects.isWriteOnly(within()), true);
    assert.equal(await objects.put("a", Buffer.from("a"), within()), "stored");
    assert.equal(await objects.put("a", Buffer.from("b"), within()), "there");
    assert.equal(await objects.remove("a", within()), false);
    await assert.rejects(objects.get("a", within()), refused);
    const reading = new ContainerObjects(place, "blind");
    assert.deepEqual(
      [await reading.isWriteOnly(within()), String(await reading.get("a", within()))],
      [false, "a"],
    );
  });

  await t.test(
    "names wrong credentials without quoting them, and takes a corrected file at once",
    async () => {
      const expired = await sasWith("rwdl", new Date(Date.now() - 3_600_000));
      const wrongKey = randomBytes(64).toString("base64");
      for (const secret of [
        expired,
        wrongKey,
        `AccountName=holdfast;AccountKey=${wrongKey}`,
        `${place.endpoint}${expired}`,
        "",
      ]) {
        const to = withSecret(secret);
        const objects = new ContainerObjects(to, "key", noPauses);
        await assert.rejects(objects.get("a", within()), ({ message }: Error) => {
          assert.ok(
            message.includes(to.credentialsFile) && !message.includes(secret.slice(-20) || "\0"),
            message,
          );
          return true;
        });
        assert.equal(await objects.isWriteOnly(within()).catch(() => false), false);
        writeFileSync(to.credentialsFile, azurite.key);
        assert.equal(await objects.get("a", within()), null);
      }
      await assert.rejects(
        open({ ...place, container: "never-made" }, "key").get("a", within()),
        /create the container/,
      );
    },
  );

  await t.test("waits during a long job until an expired SAS is replaced", async () => {
    const [valid, expired] = [await sasWith("rwdl"), await sasWith("rwdl", new Date(Date.now() - 60_000))];
    const to = withSecret(valid);
    const reasons: string[] = [];
    const onWait = (reason: string) => {
      if (reasons.push(reason) % 5 === 0) writeFileSync(to.credentialsFile, valid);
    };
    const objects = new ContainerObjects(to, "renewed", { ...noPauses, retryForMs: 900_000, onWait });
    await objects.list("", within());
    writeFileSync(to.credentialsFile, expired);
    assert.equal(await objects.put("a", Buffer.from("a"), within()), "stored");
    writeFileSync(to.credentialsFile, expired);
    assert.equal(String(await objects.get("a", within())), "a");
    assert.equal(reasons.length, 10);
    assert.match(reasons[0] ?? "", /expired at \d{4}-/);
  });

  await t.test("lists what it has stored below a prefix with dots", async () => {
    for (const [at, prefix] of ["./a", "A.b/-_/2026"].entries())
      await keepsItsPromises(open({ ...place, prefix }, `dots-${at}`));
  });

  await t.test("never takes a late, truncated or failed response for an absent object", async (t) => {
    let choose: (method: string) => "pass" | "half" | "lost" | "never" | number = () => "pass";
    const front = await serve(t, (asked, response) => {
      const { method = "", headers } = asked;
      const fault = choose(method);
      if (fault === "never") return;
      if (typeof fault === "number")
        return void asked.resume().on("end", () => response.writeHead(fault).end());
      const relay = request(new URL(asked.url ?? "", place.endpoint), { method, headers }, (from) => {
        void buffer(from).then((body) => {
          if (fault === "lost") return response.destroy();
          const { "transfer-encoding": _, ...others } = from.headers;
          response.writeHead(from.statusCode ?? 500, { ...others, "content-length": body.length });
          if (fault === "pass") return response.end(body);
          return response.write(body.subarray(0, body.length / 2), () => response.destroy());
        });
      });
      asked.pipe(relay);
    });
    const to = { ...place, endpoint: `${front}/${place.account}` };
    const objects = new ContainerObjects(to, "faults", noPauses);
    await objects.put("b/1", Buffer.from("one"), within());
    for (const fault of [500, 503, 403, 404, "half", "lost"] as const) {
      choose = () => fault;
      await assert.rejects(objects.get("b/1", within()), refused, String(fault));
      await assert.rejects(objects.list("b/", within()), refused, String(fault));
      if (fault !== "half")
        await assert.rejects(objects.put("b/2", Buffer.from("two"), within()), refused, String(fault));
    }
    let asked = 0;
    choose = () => (++asked === 1 ? "lost" : "pass");
    assert.equal(await objects.put("b/3", Buffer.from("three"), within()), "there");
    const patient = new ContainerObjects(to, "faults", { ...noPauses, retryForMs: 900_000 });
    await patient.list("b/", within());
    choose = () => (++asked < 20 ? 503 : "pass");
    assert.equal(String(await patient.get("b/1", within())), "one", "a long job outlasts an outage");
    choose = () => "never";
    await assert.rejects(objects.get("b/1", AbortSignal.timeout(300)));
  });
});

test("a managed identity keeps the contract, with one token from a mock of its endpoint", {
  skip: whyNoAzurite,
  timeout: 120_000,
}, async (t) => {
  const directory = temporaryDirectory(t);
  const tls = { cert: join(directory, "cert.pem"), key: join(directory, "key.pem") };
  const subject = ["-subj", "/CN=azurite", "-addext", "subjectAltName=IP:127.0.0.1"];
  execFileSync(
    "openssl",
    ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", tls.key, "-out", tls.cert, ...subject],
    { stdio: "ignore" },
  );
  process.env.NODE_EXTRA_CA_CERTS = tls.cert;
  await using azurite = await startAzurite(tls);
  const asked: (string | null)[][] = [];
  const mock = await serve(t, ({ url = "" }, response) => {
    const query = new URL(url, "http://mock").searchParams;
    asked.push([query.get("client_id"), query.get("resource")]);
    const now = Math.floor(Date.now() / 1000);
    const claims = {
      aud: query.get("resource"),
      iss: "https://sts.windows.net/test/",
      iat: now - 60,
      nbf: now - 60,
      exp: now + 86_400,
    };
    const token = [{ alg: "HS256", typ: "JWT" }, claims, "unsigned"].map((part) =>
      Buffer.from(JSON.stringify(part)).toString("base64url"),
    );
    response.setHeader("content-type", "application/json");
    response.end(
      JSON.stringify({ access_token: token.join("."), expires_on: claims.exp, resource: claims.aud }),
    );
  });
  // With both of these, as in App Service, the library asks no metadata address.
  for (const name of Object.keys(process.env))
    if (/^(AZURE|IDENTITY|MSI|IMDS)_|_PROXY$/i.test(name)) delete process.env[name];
  Object.assign(process.env, { IDENTITY_ENDPOINT: mock, IDENTITY_HEADER: "mock" });
  const { credentialsFile: _, ...place } = azurite.place;
  const clientId = "5f1c0b7e-3a52-4c0e-9d41-7b6a2e8c9f03";
  await keepsItsPromises(open({ ...place, clientId }, "identity"));
  assert.deepEqual(asked, [[clientId, "https://storage.azure.com"]]);
});
