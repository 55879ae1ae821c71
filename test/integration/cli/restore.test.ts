/** `holdfast restore` with conflicting options does nothing, and names them. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isMounted } from "../../../src/cli/restore/from-archive.ts";
import type { ArchiveDestination } from "../../../src/core/model/topology.ts";
import { archiveIn } from "../../../src/lab/dropped-table.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = temporaryDirectory();

test("a restore plan changes nothing, conflicting modes are refused, and a missing destination is not reported as intact", async () => {
  const options = { root, profile: "fast", witness: false, store: "embedded", rtoMs: 5000 } as const;
  const { topologyFile, topologyText } = await layOut({ ...options, archive: archiveIn(root) });
  writeFileSync(topologyFile, topologyText);
  for (const [args, output] of [
    ["--back --plan --reason test", /--plan needs --to, and cannot be combined with --back/],
    ["--to 14:03 --beside --in-place", /--beside and --in-place cannot be combined/],
    ["--to 2999-01-01T10:00Z", /is in the future/],
    ["--verify --from fra", /there is no archive destination fra; the archive has near/],
  ] as const) {
    const { code, stderr } = await holdfast(["restore", ...args.split(" "), "--topology", topologyFile]);
    assert.match(stderr, output);
    assert.equal(code, 2);
  }
  // The archive is a directory on another host.
  writeFileSync(join(root, "region"), "REGION=eu-west\n");
  for (const args of [["--to", "latest", "--plan"], ["--verify"]]) {
    const { stderr } = await holdfast(["restore", ...args, "--topology", topologyFile]);
    assert.match(
      stderr,
      /near is the directory .* on the host of eu-north, and this is eu-west: run the command there/,
    );
  }
  const own = { name: "own", to: { folder: { region: "eu-west", path: root } } };
  const far = { name: "far", to: { folder: { region: "eu-north", path: "/no/such/folder" } } };
  const both = `archive: ${JSON.stringify({ places: [far, own] })}`;
  writeFileSync(topologyFile, topologyText.replace(/archive:.*(\n {4}.*)*/, both));
  const { code, stdout, stderr } = await holdfast(["restore", "--verify", "--topology", topologyFile]);
  assert.match(stderr, /^not read: the archive destination far is the directory/);
  // The destination of this host is empty.
  assert.deepEqual([code, stdout.split(":")[0]], [8, "own"]);
});

test("another region's directory is not assumed to be mounted if this host has its own destination at that path", () => {
  mkdirSync(join(root, "orders-db"), { recursive: true });
  const [own, other] = ["west", "north"].map(
    (region) => ({ name: region, to: { kind: "folder", region, path: root } }) as const,
  );
  const isThere = (...places: readonly unknown[]) =>
    isMounted(other as ArchiveDestination, { name: "orders-db", archive: { places } } as never, "west");
  assert.deepEqual([isThere(other), isThere(own, other)], [true, false]);
});
