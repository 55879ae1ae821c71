/** A host whose member of etcd has a volume of its own. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { awaitVolumes, missingVolumeProblem, recordVolumes } from "../../src/agent/volumes.ts";
import { missingStateProblem } from "../../src/cli/setup/host.ts";
import { makeUnits } from "../../src/cli/systemd-units.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";

test("only the unit of etcd requires the mount of its data directory", () => {
  const paths = {
    region: "west",
    topology: "/etc/holdfast.yaml",
    stateDir: "/srv/our state",
    user: "holdfast",
  };
  assert.deepEqual(
    (["etcd", "agent"] as const).map(
      (name) => /^RequiresMountsFor=(.*)$/m.exec(makeUnits(name, paths)[0]?.text ?? "")?.[1],
    ),
    ['"/srv/our state/etcd"', '"/srv/our state"'],
  );
});

test("a missing volume of etcd stops the setup commands, but not the host's other processes", async () => {
  using directory = mkdtempDisposableSync(join(realpathSync(tmpdir()), "etcd-volume-"));
  const [config, state] = [directory.path, join(directory.path, "state")];
  const volume = join(state, "etcd");
  mkdirSync(join(volume, "member", "wal"), { recursive: true });
  writeFileSync(join(config, "region"), "REGION=west\n");
  recordVolumes(config, state, topologyOf(plainShape), "west", ["/", volume]);
  rmSync(join(volume, "member"), { recursive: true });
  // The agent starts without it, and must not forget it.
  await awaitVolumes(config);
  assert.equal(missingStateProblem({ configDir: config, stateDir: state }), null);
  recordVolumes(config, state, topologyOf(plainShape), "west", ["/"]);
  assert.ok(missingVolumeProblem(config, ["/"])?.includes(volume));
  assert.equal(missingVolumeProblem(config, ["/", volume]), null);
});
