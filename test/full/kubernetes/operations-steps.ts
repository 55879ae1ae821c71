/** The steps of `operations.ts`, in order. */
import assert from "node:assert/strict";
import { copyFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { startS3 } from "../../adapters/objects/s3-server.ts";
import { eventually, holdfast, newTopology, regions } from "../../cli/container/containers.ts";
import {
  addresses,
  assignAddresses,
  chart,
  createNamespace,
  helmUpgrade,
  killContainer,
  kubectl,
  podField,
  run,
  startNode,
  untilHealthy,
  valuesOf,
} from "./cluster.ts";
import { Load, measure, query } from "./load.ts";

const directory = "/run/shop";
const { west, east } = addresses;
const tooLarge = [
  "--set",
  "resources.requests.memory=200Gi,resources.limits.memory=200Gi,handoverSeconds=30",
];
const bucket =
  '{ endpoint: "http://10.89.0.1:9000", bucket: archive, region: us-east-1, jurisdiction: home, credentialsFile: /etc/holdfast/secrets/archive-s3 }';

const findCaKeys = "find /etc/holdfast/ /run/holdfast -name *authority.key -o -name etcd-ca.key";

const up = (region: string, ...more: readonly string[]) => helmUpgrade(directory, region, ...more);
const inPod = (region: string, script: string, container = "holdfast") =>
  kubectl(region, `exec holdfast-${region}-0 -c ${container} -- sh -ec`, script);
const sql = async (text: string) => Object.values((await query(directory, west, text))[0] ?? {})[0];
const podIds = () => Promise.all(regions.map((region) => podField(region, ".metadata.uid")));
const etcdMembers = () =>
  inPod(
    "west",
    `cd /etc/holdfast/secrets; etcdctl --endpoints https://${east}:2379 --cacert etcd-ca.pem --cert etcd-cert.pem --key etcd-key.pem member list`,
  );

const addToDataStore = (line: string) => editTopology("walCopy:", `${line}\n  $&`);

async function editTopology(before: string, after: string): Promise<void> {
  const file = join(directory, "holdfast.yaml");
  writeFileSync(file, readFileSync(file, "utf8").replace(before, after));
  await holdfast("kubernetes", directory);
}

async function applyRendered(region: string, ...more: readonly string[]): Promise<void> {
  const manifests = await run(
    `helm template holdfast -n ${region}`,
    chart,
    ...valuesOf(directory, region),
    ...more,
  );
  writeFileSync("/run/manifests.yaml", manifests);
  await kubectl(region, "apply -f /run/manifests.yaml");
}

async function underLoad(name: string, disrupt: () => Promise<void>) {
  await using load = new Load(directory);
  await load.start([west, east], null);
  await eventually("every client is served", () => load.isServedSince(0));
  return await measure(load, west, name, disrupt);
}

async function untilArchived(): Promise<void> {
  const since = Date.now();
  const hasLaterCommit = async () => {
    await sql("insert into writes values ('marker')");
    const plan = await inPod("west", "sleep 5; holdfast restore --to latest --plan 2>&1");
    return since < Date.parse(/as it was at (.+?), from/.exec(plan)?.[1] ?? "");
  };
  await eventually("the archive has all writes", hasLaterCommit, 240_000);
}

export const operations = (released: string) => ({
  async "a node and a bucket start"() {
    await startNode();
    const { place } = await startS3();
    copyFileSync(place.credentialsFile ?? "", "/run/archive-s3");
    const port = Number(new URL(place.endpoint ?? "").port);
    createServer((pod) => pipeline(pod, connect(port, "127.0.0.1"), pod, () => undefined)).listen(
      9000,
      "10.89.0.1",
    );
  },

  async "the last release is installed"() {
    const generate = [join(released, "bin/holdfast.mjs"), "kubernetes", directory, ...newTopology];
    await run(process.execPath, ...generate, "--image", "localhost/holdfast:released");
    for (const region of regions) {
      await createNamespace(region);
      await run(
        `helm install holdfast -n ${region}`,
        join(released, "charts/holdfast"),
        ...valuesOf(directory, region),
      );
      await assignAddresses(region);
    }
    await untilHealthy(directory, "pg-west");
    await sql("create table orders as select generate_series(1, 1000) as id");
  },

  async "the upgrade keeps the data, and the members of etcd"() {
    const members = await etcdMembers();
    await holdfast("kubernetes", directory, "--image", "localhost/holdfast:1");
    await underLoad("helm upgrade from the last release", async () => {
      for (const region of regions) await up(region);
      await untilHealthy(directory, "pg-west");
    });
    assert.equal(await podField("west", ".spec.containers[*].name"), "holdfast etcd edge");
    assert.equal(await etcdMembers(), members);
    assert.equal(await sql("select count(*) from orders"), "1000");
    assert.equal((await run("find /var/volumes -path */member/wal")).split("\n").length, 3);
    assert.equal(await inPod("west", "find /var/lib/holdfast /run -name token", "edge"), "");
  },

  async "pods that cannot be scheduled fail the upgrade, and the last member keeps running"() {
    await underLoad("helm upgrade asks for too much memory", async () => {
      await assert.rejects(up("east", ...tooLarge), { stderr: /Insufficient memory/ });
      await assert.rejects(up("west", ...tooLarge));
      await untilHealthy(directory, "pg-west");
    });
    const pod = await podField("west", ".metadata.uid");
    const { failures } = await underLoad("the same while the other member stays away", async () => {
      await up("east", ...tooLarge, "--set", "guardUpgrades=false");
      await eventually(
        "east is pending",
        async () => (await podField("east", ".status.phase")) === "Pending",
      );
      await assert.rejects(up("west", ...tooLarge), { stderr: /west: the upgrade was refused/ });
      for (const region of ["east", "west"]) await up(region);
      await untilHealthy(directory, "pg-west");
    });
    assert.equal(await podField("west", ".metadata.uid"), pod);
    assert.deepEqual(
      Object.keys(failures).filter((kind) => kind.includes(west)),
      [],
    );
  },

  async "each container restarts without the others"() {
    await underLoad("the primary's three containers are killed in turn", async () => {
      for (const [name, restarts] of [
        ["edge", "1 0 0"],
        ["etcd", "1 1 0"],
        ["holdfast", "1 1 1"],
      ] as const) {
        await killContainer("west", name);
        await eventually(
          `only ${name} has restarted`,
          async () => (await podField("west", ".status.containerStatuses[*].restartCount")) === restarts,
        );
        await untilHealthy(directory);
      }
    });
  },

  async "an archive is added and its key rotated, without a restart or a secret for the witness"() {
    const [pods, keyFile] = [await podIds(), join(directory, "secrets/archive.key")];
    copyFileSync("/run/archive-s3", join(directory, "secrets/archive-s3"));
    writeFileSync(keyFile, await run("age-keygen"));
    await addToDataStore(
      `archive: { places: [{ name: far, to: { s3: ${bucket} } }], keyFile: /etc/holdfast/secrets/archive.key }`,
    );
    for (const region of regions) await up(region);
    await untilArchived();
    assert.doesNotMatch(readFileSync(join(directory, "north.secrets.yaml"), "utf8"), /^ {2}archive/m);

    const keys = `${readFileSync(keyFile, "utf8")}\n${await run("age-keygen")}`;
    writeFileSync(keyFile, keys);
    await holdfast("kubernetes", directory);
    for (const region of ["west", "east"]) await up(region);
    await eventually(
      "west has both keys",
      async () => (await inPod("west", "cat /etc/holdfast/secrets/archive.key")) === keys,
    );
    assert.deepEqual(await podIds(), pods);
  },

  async "rendered manifests change the topology and the image"() {
    await addToDataStore("settings: { work_mem: 9MB }");
    // A witness may not change the topology.
    await applyRendered("east");
    await eventually("work_mem has changed", async () => (await sql("show work_mem")) === "9MB", 240_000);
    const image = "localhost/holdfast:1-again";
    await applyRendered("north", "--set", `image=${image}`);
    await kubectl("north", "wait jobs --all --for condition=Complete --timeout 240s");
    assert.equal(await podField("north", ".spec.containers[0].image"), image);
    await untilHealthy(directory);
    // West still mounts the previous topology.
    assert.equal(await sql("show work_mem"), "9MB");
  },

  async "the witness has no CA key after a restriction, and is upgraded in its turn"() {
    await inPod("west", "holdfast security secrets restrict");
    await run(
      "sh -c",
      `kubectl -n west exec holdfast-west-0 -- tar -C /etc/holdfast -c secrets | tar -C ${directory} -x`,
    );
    await holdfast("kubernetes", directory);
    // kubectl has taken over some fields.
    for (const region of regions) await up(region, "--force-conflicts");
    await untilHealthy(directory);
    assert.equal(await podField("north", ".spec.containers[0].image"), "localhost/holdfast:1");
    assert.equal(await inPod("north", findCaKeys), "");
  },

  async "the pods apply a new extension once they have mounted it, and PostgreSQL reads no secret"() {
    await editTopology('[{ name: "shop" }]', "[{ name: shop, extensions: [ltree] }]");
    // kubectl still shares the topology's field in east, because the last upgrade wrote the same value.
    for (const region of ["west", "east"]) await up(region, "--force-conflicts");
    await eventually(
      "the extension exists",
      () => sql("select 1 from pg_extension where extname = 'ltree'"),
      240_000,
    );
    const password = `$(sed -n 's/.*"admin": "\\([^"]*\\)".*/\\1/p' /etc/holdfast/secrets/postgres.json)`;
    const socket = "$(sed -n 5p /var/lib/holdfast/pg-west/postmaster.pid)";
    const psql = `PGPASSWORD=${password} psql -h "${socket}" -p 7434 -U holdfast postgres -c`;
    for (const file of ["/etc/holdfast/secrets/token", "/run/holdfast/secrets/token"])
      await assert.rejects(inPod("west", `${psql} "select length(pg_read_file('${file}'))"`), {
        stderr: /could not open file .* Permission denied/,
      });
  },

  async "a point-in-time recovery restores a table, and then everything"() {
    const before = new Date().toISOString();
    await sql("drop table orders");
    await untilArchived();
    await inPod(
      "west",
      `holdfast restore --to ${before}; holdfast restore --table orders; holdfast restore --end`,
    );
    assert.equal(await sql("select count(*) from orders"), "1000");
    await sql("delete from orders");
    await inPod("west", `holdfast restore --to ${before} --in-place --reason test`);
    await untilHealthy(directory);
    assert.equal(await sql("select count(*) from orders"), "1000");
  },

  async "everything is lost, and recovered from the kit"() {
    await sql("insert into orders values (1001)");
    await untilArchived();
    writeFileSync(
      "/run/shop.kit",
      await inPod("west", "cd /etc/holdfast; holdfast kit shop.kit >&2; cat shop.kit; rm shop.kit"),
    );
    for (const region of regions) {
      await kubectl(region, "delete statefulsets,jobs --all --cascade=orphan");
      await kubectl(region, "delete pods --all --grace-period 1");
    }
    await run("kubectl delete namespace", ...regions);
    rmSync(directory, { recursive: true });

    await holdfast("kubernetes", directory, "--kit", "/run/shop.kit", "--image", "localhost/holdfast:1");
    for (const region of regions) await createNamespace(region);
    await up("west");
    await eventually("west waits", async () =>
      /waiting for east/.test(await kubectl("west", "logs holdfast-west-0")),
    );
    await inPod("west", "holdfast restore --to latest --as-first");
    for (const region of ["east", "north"]) await up(region);
    await untilHealthy(directory, "pg-west");
    assert.equal(await sql("select count(*) from orders"), "1001");
    assert.equal(await inPod("north", findCaKeys), "");
    await untilArchived();
  },

  async "a pod that has lost either volume joins again"() {
    for (const [region, volume] of [
      ["east", "data"],
      ["north", "etcd"],
    ] as const) {
      const pod = `holdfast-${region}-0`;
      await kubectl(region, `delete pvc/${volume}-${pod} pod/${pod}`);
      await up(region);
      await untilHealthy(directory);
    }
    await eventually(
      "etcd has three voters",
      async () => (await etcdMembers()).match(/, started, .*, false$/gm)?.length === 3,
    );
  },
});
