/** An edge under its own account serves with what `edge prepare` gave it, and can read none of the host's secrets. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, chownSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { connect } from "node:tls";
import { loadOrMakeSecrets, makeTrust, trustDirectoryOf } from "../../../src/adapters/adapters.ts";
import { preparedConfigFile, sharingRefusal } from "../../../src/agent/prepared-edge.ts";
import { awaitedByEdges, renewEdgeConfigs } from "../../../src/agent/units.ts";
import { chownTree, type ServiceUser } from "../../../src/cli/setup/host.ts";
import { edgeArguments, findInaccessibleDirectory } from "../../../src/cli/systemd-units.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { starterText } from "../../../src/core/config/starter.ts";
import { digest } from "../../../src/host/digest.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { folder } from "../../edge/parts/edges.ts";

const cli = programFile("src/cli/cli.ts");
const host = "127.0.23.1";
/** Numeric IDs need no entry in /etc/passwd. */
const owner: ServiceUser = { uid: 61_001, gid: 61_001 };
const account: ServiceUser = { uid: 61_002, gid: 61_002 };
const skip =
  (process.getuid?.() !== 0 || findInaccessibleDirectory() !== null) &&
  "needs root, and a checkout that other users can read";

function starter(stateDir: string) {
  const regions = ["west", "east", "north"].map((name, at) => ({
    name,
    host: `127.0.23.${at + 1}`,
    votesOnly: at === 2,
  }));
  const text = starterText({ name: "shop", mode: "auto", regions, servicePort: null, etcd: [], stateDir });
  const compiled = compileTopology({ text, file: "holdfast.yaml", baseDir: "/" }, digest);
  assert.ok(compiled.kind === "valid");
  const [edge] = compiled.topology.edges;
  assert.ok(edge);
  return { text, topology: compiled.topology, edge };
}

test("the edge reads no secret, accepts the token, and offers SQL clients TLS that the CA verifies", {
  skip,
}, async () => {
  using home = folder();
  chmodSync(home.path, 0o755);
  const [stateDir, secretsDir, file] = ["state", "secrets", "holdfast.yaml"].map((name) =>
    join(home.path, name),
  ) as [string, string, string];
  const { text, topology, edge } = starter(stateDir);
  writeFileSync(file, text);
  const { token, postgres } = loadOrMakeSecrets(secretsDir);
  const authority = await makeTrust(trustDirectoryOf(secretsDir), "shop");
  // What the edge wrote while it shared the agent's account.
  mkdirSync(join(edge.stateDir, "tables"), { recursive: true, mode: 0o700 });
  writeFileSync(join(edge.stateDir, "names.json"), "{}", { mode: 0o600 });
  chmodSync(stateDir, 0o755);
  chownTree(home.path, owner);
  chownSync(home.path, 0, 0);

  const place = [
    "--topology",
    file,
    "--region",
    "west",
    "--state-dir",
    stateDir,
    "--secrets-dir",
    secretsDir,
  ];
  const prepared = spawnSync(process.execPath, [cli, "edge", "prepare", ...place], {
    uid: owner.uid,
    gid: account.gid,
    cwd: "/",
    encoding: "utf8",
  });
  assert.equal(prepared.status, 0, prepared.stderr);
  const found = (right: string) =>
    spawnSync("find", [home.path, "-type", "f", right], { ...account, cwd: "/", encoding: "utf8" })
      .stdout.trim()
      .split("\n")
      .sort();
  const [config, names] = [preparedConfigFile(stateDir), join(edge.stateDir, "names.json")];
  assert.deepEqual(found("-readable"), [file, names, config]);
  assert.deepEqual(found("-writable"), [names]);
  const signingKey = readFileSync(join(secretsDir, "holdfast.key"), "utf8");
  for (const secret of [
    token,
    postgres.admin,
    ...[authority.key, signingKey].map((pem) => pem.split("\n")[1] ?? ""),
  ])
    assert.ok(!readFileSync(config, "utf8").includes(secret));

  const child = spawn(process.execPath, edgeArguments(config), {
    ...account,
    cwd: "/",
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    await once(createInterface(child.stdout), "line", { signal: AbortSignal.timeout(90_000) });
    const statusWith = async (bearer: string) =>
      (
        await fetch(`http://${host}:${edge.admin.port}/v1/certificate`, {
          headers: { authorization: `Bearer ${bearer}` },
        })
      ).status;
    assert.deepEqual([await statusWith(token), await statusWith(`sha256:${digest(token)}`)], [200, 401]);

    const socket = createConnection(7432, host);
    socket.write(Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]));
    assert.equal(String((await once(socket, "data"))[0]), "S");
    const secure = connect({ socket, host, ca: authority.certificate });
    await once(secure, "secureConnect");
    secure.destroy();
  } finally {
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  }

  // The agent is no member of the edge's group.
  const next = {
    ...topology,
    edges: [{ ...edge, cache: true, processes: 3, tcp: { "shop-db": { host, port: 7000 } } }],
  };
  renewEdgeConfigs({ topology: next, region: "west", stateDir });
  assert.equal(JSON.parse(readFileSync(config, "utf8")).tcp["shop-db"].port, 7000);
  assert.ok(found("-readable").includes(config));
  assert.deepEqual(await awaitedByEdges({ topology: next, region: "west", stateDir }), {
    "edge-west": ["processes"],
  });
  assert.equal(JSON.parse(readFileSync(config, "utf8")).cache, true);
  renewEdgeConfigs({ topology, region: "west", stateDir }, next);
  assert.equal(JSON.parse(readFileSync(config, "utf8")).cache, undefined);
});

test("the edge is refused a state directory that contains data or secrets", () => {
  const { topology, edge } = starter("/srv/holdfast");
  const isRefused = (stateDir: string) =>
    sharingRefusal(topology, { ...edge, stateDir }, ["/etc/holdfast/secrets"]) !== null;
  assert.deepEqual([edge.stateDir, "/srv/holdfast/pg", "/srv/holdfast", "/etc"].map(isRefused), [
    false,
    false,
    true,
    true,
  ]);
});
