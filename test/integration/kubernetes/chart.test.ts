/** `holdfast kubernetes` and the Helm chart, with the real helm and no cluster. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse, parseAllDocuments } from "yaml";
import { version } from "../../../src/core/model/version.ts";
import { holdfast, newTopology, regions, withSecondHost } from "../../cli/container/containers.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const program = "/opt/holdfast-parts/bin/helm";
const skip = !existsSync(program) && "helm is not installed";
const root = join(import.meta.dirname, "../../..");
const chart = join(root, "charts/holdfast");
const read = (...path: string[]) => readFileSync(join(...path), "utf8");

const temporary = temporaryDirectory();
const shop = join(temporary, "shop");
await holdfast("kubernetes", shop, ...newTopology);

function copyOfShop(): string {
  const directory = mkdtempSync(join(temporary, "copy-"));
  cpSync(shop, directory, { recursive: true });
  return directory;
}

function helm(command: readonly string[], directory: string, region: string): string {
  const files = ["values", "secrets"].flatMap((kind) => ["-f", join(directory, `${region}.${kind}.yaml`)]);
  return execFileSync(program, [...command, chart, ...files], { encoding: "utf8", stdio: "pipe" });
}

/** KIND/NAME -> manifest. */
function render(directory: string, region: string, ...more: readonly string[]) {
  const documents = parseAllDocuments(helm(["template", "db", ...more], directory, region));
  assert.deepEqual(
    documents.flatMap(({ errors }) => errors),
    [],
  );
  return Object.fromEntries(
    documents.map((one) => one.toJS()).map((one) => [`${one.kind}/${one.metadata.name}`, one]),
  );
}

const portsOf = (service: { spec: { ports: { port: number }[] } }) =>
  service.spec.ports.map(({ port }) => port).sort((a, b) => a - b);

test("the chart passes lint with the values of every region, and has the version of the package", {
  skip,
}, () => {
  for (const region of regions) assert.match(helm(["lint", "--strict"], shop, region), /0 chart\(s\) failed/);
  const metadata = parse(read(chart, "Chart.yaml"));
  assert.deepEqual([metadata.version, metadata.appVersion], [version, version]);
});

test("a region's only pod stays in its Services while it is not ready, and has no probe that restarts it", {
  skip,
}, () => {
  const { "Service/db-west": peers, "Service/db": clients, ...others } = render(shop, "west");
  assert.deepEqual(portsOf(peers), [2379, 2380, 7400, 7401, 7432, 7433, 7434, 7480]);
  assert.deepEqual([peers.spec.loadBalancerIP, peers.spec.publishNotReadyAddresses], ["10.200.0.1", true]);
  assert.deepEqual([portsOf(clients), clients.spec.publishNotReadyAddresses], [[7432, 7480], true]);
  const [container] = others["StatefulSet/db-west"].spec.template.spec.containers;
  assert.deepEqual(
    Object.keys(container).filter((key) => key.endsWith("Probe")),
    ["readinessProbe"],
  );
  assert.equal(others["StatefulSet/db-west"].spec.updateStrategy.rollingUpdate.partition, 1);
  assert.equal(others["ConfigMap/db"].data["holdfast.yaml"], read(shop, "holdfast.yaml"));
});

test("the application's password is only in the private files of regions with a database", () => {
  const { app } = JSON.parse(read(shop, "secrets/postgres.json"));
  const files = regions.flatMap((region) => [`${region}.values.yaml`, `${region}.secrets.yaml`]);
  assert.deepEqual(
    files.filter((file) => read(shop, file).includes(app)),
    ["west.secrets.yaml", "east.secrets.yaml"],
  );
  assert.equal(statSync(join(shop, "west.secrets.yaml")).mode & 0o777, 0o600);
});

test("only regions with a database get a CA's key or the key for topologies", () => {
  const keys = ["trust__authority.key", "etcd-ca.key", "passwords.key"];
  const givenTo = (region: string) =>
    keys.filter((name) => name in parse(read(shop, `${region}.secrets.yaml`)).secrets);
  assert.deepEqual(regions.map(givenTo), [keys, keys, []]);
});

test("the witness gets no secret of an archive, whether its path is absolute or relative", async () => {
  const directory = copyOfShop();
  const names = ["archive-s3", "archive.key"];
  for (const name of names) writeFileSync(join(directory, "secrets", name), "secret");
  const s3 =
    "{ bucket: archive, region: eu-central-1, jurisdiction: eu, credentialsFile: /etc/holdfast/secrets/archive-s3 }";
  const archive = `archive: { places: [{ name: far, to: { s3: ${s3} } }], keyFile: secrets/archive.key }`;
  const topology = read(shop, "holdfast.yaml").replace("walCopy:", `${archive}\n  $&`);
  writeFileSync(join(directory, "holdfast.yaml"), topology);
  await holdfast("kubernetes", directory);
  const givenTo = (region: string) =>
    names.filter((name) => name in parse(read(directory, `${region}.secrets.yaml`)).secrets);
  assert.deepEqual([givenTo("west"), givenTo("north")], [names, []]);
});

test("a changed topology keeps the operator's values and the secrets, and restarts no pod", {
  skip,
}, async () => {
  const directory = copyOfShop();
  appendFileSync(join(directory, "holdfast.yaml"), read(root, "examples/kubernetes/warm-standby.yaml"));
  appendFileSync(join(directory, "west.values.yaml"), "service: { type: ClusterIP }\n");
  await holdfast("kubernetes", directory);
  const [before, now] = [render(shop, "west"), render(directory, "west")];
  for (const name of ["StatefulSet/db-west", "Secret/db"]) assert.deepEqual(now[name], before[name]);
  assert.equal(now["Service/db-west"].spec.clusterIP, "10.200.0.1");
  assert.equal(now["ConfigMap/db-apply"].data["next.yaml"], read(directory, "holdfast.yaml"));
});

test("each host of a region gets a pod in its zone, and only one may be evicted", { skip }, async () => {
  const directory = copyOfShop();
  writeFileSync(join(directory, "holdfast.yaml"), withSecondHost(read(shop, "holdfast.yaml")));
  await holdfast("kubernetes", directory);
  const all = render(directory, "west");
  assert.deepEqual(portsOf(all["Service/db-west-b"]), [7400, 7401, 7432, 7433, 7434, 7480]);
  assert.deepEqual(all["StatefulSet/db-west-b"].spec.template.spec.nodeSelector, {
    "topology.kubernetes.io/zone": "a",
  });
  assert.equal(all["PodDisruptionBudget/db"].spec.minAvailable, 1);
  assert.equal(all["Service/db"].spec.publishNotReadyAddresses, undefined);
});

test("an edge without an agent gets the CA's key only if its installation has no renewal keys", async () => {
  const directory = copyOfShop();
  const edge =
    '{ region: apps, tcp: { shop-db: "10.200.0.9:7432" }, admin: "10.200.0.9:7401", stateDir: /var/lib/holdfast/edge }';
  for (const [kind, spec] of [
    ["Region", "{ jurisdiction: home }"],
    ["Edge", edge],
  ])
    appendFileSync(
      join(directory, "holdfast.yaml"),
      `---\n{ apiVersion: holdfast/v1, kind: ${kind}, metadata: { name: apps }, spec: ${spec} }\n`,
    );
  const keys = async () => {
    await holdfast("kubernetes", directory, "--only", "apps", "--image", "holdfast");
    const { secrets } = parse(read(directory, "apps.secrets.yaml"));
    return ["renewal.key", "trust__authority.key"].filter((name) => name in secrets);
  };
  assert.deepEqual(await keys(), ["renewal.key"]);
  for (const name of ["passwords.key", "admin.pub"]) rmSync(join(directory, "secrets", name));
  assert.deepEqual(await keys(), ["trust__authority.key"]);
});

test("options add the shipped alert rules, and the permission to scale one Deployment", { skip }, () => {
  const options =
    "prometheus.rules=true,prometheus.podMonitor=true,existingSecret=ours,tokenSecret=admin,service.udp=true";
  const all = render(
    shop,
    "west",
    "--set",
    options,
    "-f",
    join(root, "examples/kubernetes/warm-standby.values.yaml"),
  );
  assert.deepEqual(
    all["PrometheusRule/db"].spec,
    parse(read(root, "monitoring/alerts.yml")),
    "copy monitoring/alerts.yml into the chart",
  );
  assert.deepEqual(all["Role/db-scale-up"].rules[0].resourceNames, ["gitea"]);
  assert.equal(all["Secret/db"], undefined);
});

test("the chart refuses a misspelt value, a CPU limit, and a missing image", { skip }, () => {
  for (const [value, error] of [
    ["storage.sise=1Gi", /sise/],
    ["resources.limits.cpu=1", /limits\.cpu/],
    ["image=", /image/],
  ] as const)
    assert.throws(() => render(shop, "west", "--set", value), { stderr: error });
});

test("data outside the volume is refused with its line, and lost secrets are not replaced", async () => {
  const directory = copyOfShop();
  const text = read(directory, "holdfast.yaml").replace("/var/lib/holdfast/pg-east", "/tmp/pg-east");
  writeFileSync(join(directory, "holdfast.yaml"), text);
  const line = text.slice(0, text.indexOf("/tmp/pg-east")).split("\n").length;
  await assert.rejects(holdfast("kubernetes", directory), {
    code: 3,
    stderr: new RegExp(`holdfast.yaml:${line}: `),
  });
  rmSync(join(directory, "secrets"), { recursive: true });
  await assert.rejects(holdfast("kubernetes", directory), { code: 5 });
  assert.equal(read(directory, "west.secrets.yaml"), read(shop, "west.secrets.yaml"));
});
