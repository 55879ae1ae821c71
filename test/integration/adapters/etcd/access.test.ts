/** Access control of the etcd store: TLS, client certificates, user names and passwords. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFile, mkdir, mkdtemp, readFile, rename, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Code, ConnectError } from "@connectrpc/connect";
import { type Access, openAccess } from "../../../../src/adapters/etcd/access.ts";
import { type EtcdStoreOptions, openEtcdStore } from "../../../../src/adapters/etcd/etcd.ts";
import { toFailure } from "../../../../src/adapters/etcd/failure.ts";
import { EtcdCluster } from "../../../../src/adapters/etcd/members.ts";
import { readEtcdSecrets } from "../../../../src/adapters/system/secrets.ts";
import { StoreError } from "../../../../src/ports/store.ts";
import { startRelay } from "../../../adapters/etcd/blackhole.ts";
import { hasEtcd, leaveOut, startCluster } from "../../../adapters/etcd/cluster.ts";
import { eventually } from "../../../contract/store-place.ts";

const deadline = () => AbortSignal.timeout(20_000);

test("a member that requires client certificates serves only clients with a valid one", {
  timeout: 120_000,
}, async (context) => {
  if (!hasEtcd) {
    leaveOut(context);
    return;
  }
  const folder = await mkdtemp(join(tmpdir(), "holdfast-tls-"));
  try {
    const pem = await makeCertificates(folder);
    const other = await makeCertificates(await mkdtemp(join(folder, "other-")));
    // biome-ignore format: flag and value side by side
    await using cluster = await startCluster({
      size: 1,
      scheme: "https",
      flags: [
        "--cert-file", join(folder, "server.crt"), "--key-file", join(folder, "server.key"),
        "--trusted-ca-file", join(folder, "ca.crt"), "--client-cert-auth",
      ],
      controlFlags: [
        "--cacert", join(folder, "ca.crt"), "--cert", join(folder, "client.crt"), "--key", join(folder, "client.key"),
      ],
    });
    await cluster.ready();
    const options = { endpoints: cluster.endpoints, topology: "t", openTimeoutMs: 1500 };
    await worksWith({ ...options, ...shown({ tls: pem }), openTimeoutMs: 20_000 });
    await isDenied({ ...options, ...shown({ tls: { ca: pem.ca } }) }, /refuses this client.*etcd-cert\.pem/);
    const plain = cluster.endpoints.map((url) => url.replace("https:", "http:"));
    await assert.rejects(openEtcdStore({ ...options, endpoints: plain, openTimeoutMs: 500 }), /use https:/);
    await isDenied({ ...options, ...shown({ tls: { ...pem, ca: other.ca } }) }, /right CA/);
    await isDenied({ ...options, ...shown({ tls: { ...other, ca: pem.ca } }) }, /client certificate/);
    await isDenied(options, /right CA/);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
});

test("a cluster with authentication serves only the user whose role has the prefix", {
  timeout: 120_000,
}, async (context) => {
  if (!hasEtcd) {
    leaveOut(context);
    return;
  }
  await using cluster = await startCluster({ size: 1, flags: ["--auth-token-ttl", "1"] });
  await cluster.ready();
  const root = ["--user", "root:secret"];
  for (const command of [
    ["user", "add", "root:secret"],
    ["user", "add", "agent:hold fast"],
    ["user", "add", "guest:guest"],
    ["role", "add", "holdfast"],
    ["role", "grant-permission", "--prefix=true", "holdfast", "readwrite", "holdfast/t/"],
    ["user", "grant-role", "agent", "holdfast"],
    ["auth", "enable"],
  ])
    await cluster.control(command);
  const options = { endpoints: cluster.endpoints, topology: "t", openTimeoutMs: 20_000 };
  const secure = cluster.endpoints.map((url) => url.replace("http:", "https:"));
  await assert.rejects(openEtcdStore({ ...options, endpoints: secure, openTimeoutMs: 500 }), /use http:/);
  const agent = { user: "agent", password: "hold fast" };
  await worksWith({ ...options, ...shown({ credentials: [agent] }) });
  await logsInFromAfar({ ...options, ...shown({ credentials: [agent] }) });
  await isDenied(
    options,
    /etcd requires authentication: add a user name and password, or a client certificate/,
  );
  await isDenied(
    { ...options, ...shown({ credentials: [{ user: "agent", password: "wrong" }] }) },
    /correct user name and password/,
  );
  await isDenied(
    { ...options, ...shown({ credentials: [{ user: "guest", password: "guest" }] }) },
    /grant the user's role/,
  );
  await isDenied(
    { ...options, topology: "other", ...shown({ credentials: [agent] }) },
    /grant the user's role/,
  );

  const remove = async (password: string) => {
    const members = new EtcdCluster(cluster.endpoints, {}, [{ user: "root", password }]);
    const peer = "http://127.0.0.1:1";
    return members
      .addLearner(peer, 0)
      .then(() => members.remove(peer))
      .finally(() => void members.close());
  };
  assert.equal(await remove("secret"), true);
  await assert.rejects(remove("wrong"), /invalid user ID or password/);

  // A token that has expired, or that the member has forgotten, is replaced silently.
  const store = await openEtcdStore({ ...options, ...shown({ credentials: [agent] }), callTimeoutMs: 5000 });
  const [member] = cluster.members;
  await member!.kill();
  member!.start();
  const record = await store.get("a", deadline());
  assert.equal(record?.value, "1");
  assert.equal((await store.compareAndSwap("a", record.revision, "2", deadline())).kind, "succeeded");
  // Any change to users or roles invalidates all tokens.
  await cluster.control([...root, "role", "add", "another"]);
  assert.equal((await store.get("a", deadline()))?.value, "2");
  await store.close();
});

function shown(access: Access): Pick<EtcdStoreOptions, "access"> {
  return { access: () => Promise.resolve(access) };
}

test("a certificate renewed while the store is open is used from then on, and never half-written", {
  timeout: 180_000,
}, async (context) => {
  if (!hasEtcd) {
    leaveOut(context);
    return;
  }
  const folder = await mkdtemp(join(tmpdir(), "holdfast-tls-"));
  try {
    const first = await makeCertificates(folder);
    // A second CA. The first pair is invalid once etcd trusts only this one.
    const next = await mkdtemp(join(folder, "next-"));
    const second = await makeCertificates(next);
    const secrets = join(folder, "secrets");
    // Like certbot and Kubernetes: the fixed names are links to files that are swapped.
    await mkdir(secrets);
    const lay = async (version: string, pem: typeof first) => {
      await mkdir(join(folder, version));
      for (const [name, text] of [
        ["ca", pem.ca],
        ["cert", pem.certificate],
        ["key", pem.key],
      ] as const)
        await writeFile(join(folder, version, `etcd-${name}.pem`), text);
      await symlink(join(folder, version), join(folder, "swap"));
      await rename(join(folder, "swap"), join(folder, "now"));
    };
    await lay("v1", first);
    for (const name of ["ca", "cert", "key"])
      await symlink(join(folder, "now", `etcd-${name}.pem`), join(secrets, `etcd-${name}.pem`));
    const trusted = join(folder, "trusted");
    const install = async (from: string) => {
      await mkdir(trusted, { recursive: true });
      for (const name of ["ca.crt", "server.crt", "server.key"])
        await copyFile(join(from, name), join(trusted, name));
    };
    await install(folder);
    // biome-ignore format: flag and value side by side
    await using cluster = await startCluster({
      size: 1,
      scheme: "https",
      flags: [
        "--cert-file", join(trusted, "server.crt"), "--key-file", join(trusted, "server.key"),
        "--trusted-ca-file", join(trusted, "ca.crt"), "--client-cert-auth",
      ],
      controlFlags: [
        "--cacert", join(folder, "ca.crt"), "--cert", join(folder, "client.crt"), "--key", join(folder, "client.key"),
      ],
    });
    await cluster.ready();
    const access = await openAccess(() => readEtcdSecrets(secrets));
    // A late write has an unknown outcome, which is irrelevant to this test of certificates.
    const store = await openEtcdStore({
      endpoints: cluster.endpoints,
      topology: "t",
      access,
      callTimeoutMs: 5000,
    });
    const [member] = cluster.members;

    // The new pair is half written, so the previous one stays in use, and the error gives the reason.
    await rm(join(secrets, "etcd-cert.pem"));
    await writeFile(join(secrets, "etcd-cert.pem"), second.certificate.slice(0, 200));
    const half = /etcd-cert\.pem contains no certificate in PEM; the old content stays/;
    await eventually("it says what is wrong with the file", async () =>
      half.test((await access()).problem ?? ""),
    );
    assert.equal((await access()).tls?.certificate, first.certificate);
    await member!.kill();
    member!.start();
    // A write on the old connection could have an unknown outcome.
    assert.equal(await store.get("a", deadline()), null);
    assert.equal((await store.compareAndSwap("a", 0, "1", deadline())).kind, "succeeded");

    await rm(join(secrets, "etcd-cert.pem"));
    await symlink(join(folder, "now", "etcd-cert.pem"), join(secrets, "etcd-cert.pem"));
    await lay("v2", second);
    await member!.kill();
    await install(next);
    member!.start();
    assert.equal((await store.get("a", deadline()))?.value, "1");
    await store.close();
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
});

test("files from two renewals are never combined, even if they match", async () => {
  const first = { tls: { ca: "1", key: "1" } };
  const second = { tls: { ca: "2", key: "2" } };
  let found = [first];
  const access = await openAccess(async () => (found.length > 1 ? found.shift() : found[0]) ?? first);
  // The files are read during their replacement, while the CA is still the old one.
  found = [{ tls: { ca: "1", key: "2" } }, second];
  const seen = new Set<string>();
  await eventually("the new files are in use", async () => {
    const { tls } = await access();
    seen.add(`${tls?.ca} ${tls?.key}`);
    return tls?.ca === "2";
  });
  assert.deepEqual([...seen], ["1 1", "2 2"]);
});

test("a password can be changed first in etcd or in the file, and authentication can be enabled later", {
  timeout: 180_000,
}, async (context) => {
  if (!hasEtcd) {
    leaveOut(context);
    return;
  }
  const secrets = await mkdtemp(join(tmpdir(), "holdfast-user-"));
  const write = (password: string) =>
    writeFile(join(secrets, "etcd-user.json"), `\uFEFF${JSON.stringify({ user: "agent", password })}`);
  try {
    await using cluster = await startCluster({ size: 1 });
    await cluster.ready();
    await write("one");
    const options = {
      endpoints: cluster.endpoints,
      topology: "t",
      access: await openAccess(() => readEtcdSecrets(secrets)),
    };
    const store = await openEtcdStore(options);
    const reads = async () => assert.equal(await store.get("a", deadline()), null);
    await reads();
    for (const command of [
      ["user", "add", "root:secret"],
      ["user", "add", "agent:one"],
      ["role", "add", "holdfast"],
      ["role", "grant-permission", "--prefix=true", "holdfast", "readwrite", "holdfast/t/"],
      ["user", "grant-role", "agent", "holdfast"],
      ["auth", "enable"],
    ])
      await cluster.control(command);
    await reads();
    const change = (password: string) =>
      cluster.control(
        ["--user", "root:secret", "user", "passwd", "agent", "--interactive=false"],
        undefined,
        password,
      );
    const untilLoaded = (password: string) =>
      eventually(
        "the new password is loaded",
        async () => (await options.access()).credentials?.[0]?.password === password,
      );
    await write("two");
    await untilLoaded("two");
    await cluster.control(["--user", "root:secret", "role", "add", "makes tokens old"]);
    await reads();
    await change("two");
    await reads();
    await change("three");
    await write("three");
    await untilLoaded("three");
    await reads();
    await store.close();
  } finally {
    await rm(secrets, { recursive: true, force: true });
  }
});

test("etcd errors that guarantee no write are distinguished from those with an unknown outcome", () => {
  const says = (text: string, code = Code.Unavailable) =>
    toFailure(new ConnectError(`etcdserver: ${text}`, code)).certain;
  for (const text of ["rpc not supported for learner", "no leader", "not capable", "too many requests"])
    assert.equal(says(text), true, text);
  for (const text of [
    "request timed out",
    "request timed out, possibly due to connection lost",
    "server stopped",
    "leader changed",
  ])
    assert.equal(says(text), false, text);
});

/** Writes, reads and watches as a store does. */
async function worksWith(options: EtcdStoreOptions): Promise<void> {
  const store = await openEtcdStore({ ...options, callTimeoutMs: 5000 });
  try {
    const outcome = await store.compareAndSwap("a", 0, "1", deadline());
    assert.ok(outcome.kind === "succeeded", JSON.stringify(outcome));
    assert.equal((await store.get("a", deadline()))?.value, "1");
    for await (const event of store.watch("", 0, deadline())) {
      assert.ok(event.kind === "snapshot" && event.records.length === 1, JSON.stringify(event));
      break;
    }
    for await (const event of store.watch("", outcome.revision, deadline())) {
      assert.deepEqual(event, { kind: "progress", revision: outcome.revision });
      break;
    }
  } finally {
    await store.close();
  }
}

/** A login takes longer than an attempt's deadline, and than a round trip. */
async function logsInFromAfar(options: EtcdStoreOptions): Promise<void> {
  await using relay = await startRelay(Number(new URL(options.endpoints[0]!).port), 60);
  const endpoints = [`http://127.0.0.1:${relay.port}`];
  // A busy machine may measure no round trip at the start, and then every attempt would time out.
  const open = (triesLeft: number): ReturnType<typeof openEtcdStore> =>
    openEtcdStore({ ...options, endpoints, callTimeoutMs: 100, openTimeoutMs: 5000 }).catch((error) => {
      if (triesLeft === 0) throw error;
      return open(triesLeft - 1);
    });
  const store = await open(4);
  await store.close();
}

async function isDenied(options: EtcdStoreOptions, advice: RegExp): Promise<void> {
  await assert.rejects(openEtcdStore(options), (error) => {
    assert.ok(error instanceof StoreError);
    assert.deepEqual([error.code, error.retryable], ["HOLDFAST_STORE_DENIED", false], error.message);
    assert.match(error.message, advice);
    assert.doesNotMatch(error.message, /hold fast|secret\b/);
    return true;
  });
}

async function makeCertificates(
  folder: string,
): Promise<{ readonly ca: string; readonly certificate: string; readonly key: string }> {
  const openssl = (...parameters: readonly string[]) =>
    execFileSync("openssl", parameters, { cwd: folder, stdio: ["ignore", "ignore", "pipe"] });
  const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  openssl(
    "req",
    "-x509",
    ...newKey,
    "-keyout",
    "ca.key",
    "-out",
    "ca.crt",
    "-subj",
    "/CN=test authority",
    "-days",
    "2",
  );
  await writeFile(join(folder, "names"), "subjectAltName=IP:127.0.0.1,DNS:localhost");
  for (const name of ["server", "client"]) {
    openssl("req", ...newKey, "-keyout", `${name}.key`, "-out", `${name}.csr`, "-subj", `/CN=${name}`);
    // biome-ignore format: flag and value side by side
    openssl(
      "x509", "-req", "-in", `${name}.csr`, "-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial",
      "-out", `${name}.crt`, "-days", "2", "-extfile", "names",
    );
  }
  const read = (name: string) => readFile(join(folder, name), "utf8");
  return { ca: await read("ca.crt"), certificate: await read("client.crt"), key: await read("client.key") };
}
