/** The output of `validate`, `check`, `schema` and `diff`: text, streams and exit codes. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { exit } from "../../../src/cli/exit.ts";
import { holdfast } from "../../cli/run.ts";
import { edit, exampleNames, exampleText } from "../../core/config/text.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const folder = temporaryDirectory();

const three = exampleText("three-regions.yaml");
const inFolder = { cwd: folder };

function write(name: string, text: string | Uint8Array): string {
  writeFileSync(join(folder, name), text);
  return name;
}

test("validate finds holdfast.yaml by default, and summarizes it", async () => {
  write("holdfast.yaml", three);
  const { code, stdout, stderr } = await holdfast(["validate"], inFolder);
  assert.equal(code, exit.ok);
  assert.equal(stderr, "");
  assert.match(stdout, /^holdfast.yaml is valid\n/);
  assert.match(stdout, /orders, tier 0: 99.99 %, RTO 15 s, RPO 0 s\n/);
});

test("without a file, validate points to init and to an existing examples directory", async () => {
  const empty = mkdtempSync(join(folder, "empty-"));
  const { code, stderr } = await holdfast(["validate"], { cwd: empty });
  assert.equal(code, exit.invalid);
  const [, examples = ""] = /"holdfast init" creates one, .* examples in (\S+)$/m.exec(stderr) ?? [];
  assert.ok(existsSync(join(examples, "three-regions.yaml")), stderr);
});

test("validate shows each problem with its line, a caret below the word, and help", async () => {
  const broken = edit(edit(three, "region: eu-west", "region: eu-wst"), "rto: 15s", "rto: 15");
  const { code, stdout, stderr } = await holdfast(["validate", write("broken.yaml", broken)], inFolder);
  assert.equal(code, exit.invalid);
  assert.equal(stdout, "");
  assert.equal(
    stderr,
    `error: unknown Region "eu-wst"
  --> broken.yaml:64:15
   |
64 |       region: eu-wst
   |               ^^^^^^ DataStore/orders-db spec.members[0].region
   = help: did you mean "eu-west"? Choose from eu-west, eu-central, eu-north

error: found the number 15
  --> broken.yaml:87:10
   |
87 |     rto: 15
   |          ^^ Service/orders spec.objectives.rto
   = help: a duration needs a unit: 15ms, 15s, 15m or 15h

broken.yaml is not valid: 2 problems
`,
  );
});

test("a file that is not UTF-8 is rejected with the line and column, and advice on how to convert it", async () => {
  const latin = write(
    "latin.yaml",
    Buffer.from("kind: Region\nmetadata: { name: m\u00fcnchen }\n", "latin1"),
  );
  const { code, stderr } = await holdfast(["validate", latin], inFolder);
  assert.equal(code, exit.invalid);
  assert.match(
    stderr,
    /^error: cannot read latin\.yaml: line 2, column 20 is not UTF-8: .*\n {2}= help: .*saves it as UTF-8/,
  );
});

test("validate shows both locations of a duplicate", async () => {
  const broken = edit(three, "name: pg-north", "name: pg-west");
  const { stderr } = await holdfast(["validate", write("twice.yaml", broken)], inFolder);
  assert.match(stderr, /--> twice.yaml:73:13\n {3}\|\n73 \| .*\n {3}\| +\^{7} DataStore/);
  assert.match(stderr, /::: twice.yaml:63:13\n63 \| .*\n {3}\| +-{7} .* is first used here/);
});

test("validate --json is JSON whatever the file holds, with the same exit code", async () => {
  const valid = await holdfast(["validate", "--json"], { ...inFolder });
  assert.equal(JSON.parse(valid.stdout).valid, true);
  const broken = await holdfast(["validate", "--json", "-"], {
    ...inFolder,
    input: edit(three, "mode: auto", "mode: of"),
  });
  assert.equal(broken.code, exit.invalid);
  const [problem] = JSON.parse(broken.stdout).problems;
  assert.deepEqual(
    [problem.file, problem.line, problem.column, problem.path],
    ["<stdin>", 8, 9, "Topology/shop spec.mode"],
  );
  const absent = await holdfast(["validate", "--json", "absent.yaml"], inFolder);
  assert.equal(absent.code, exit.invalid);
  assert.match(JSON.parse(absent.stdout).because, /no such file/);
});

test("validate warns of questionable settings and rejects unworkable ones, as check does", async () => {
  const doubtful = write("doubtful.yaml", edit(three, "./data/pg-west", "~/pg-west"));
  const vain = write("vain.yaml", three.replaceAll(", healthPath: /healthz", ", weight: 0"));
  const { stdout } = await holdfast(["validate", "--json", doubtful], inFolder);
  const { warnings } = JSON.parse(stdout);
  assert.deepEqual([warnings.length, warnings[0].severity, warnings[0].line], [1, "warning", 67]);
  for (const command of ["validate", "check"]) {
    const warned = await holdfast([command, doubtful], inFolder);
    assert.equal(warned.code, exit.ok);
    assert.match(
      warned.stderr,
      /^warning: "~\/pg-west" means a directory named ~ .*\n +--> doubtful.yaml:67:16\n/,
    );
    const refused = await holdfast([command, vain], inFolder);
    assert.equal(refused.code, exit.invalid);
    assert.match(refused.stderr, /^error: every endpoint of "orders" has weight 0/);
  }
  const tls = "tls: { listen: 127.0.0.1:8443, certificates: [{ certFile: own.crt, keyFile: own.key }] }";
  write("own.crt", "-----BEGIN PRIVATE KEY-----\n-----END PRIVATE KEY-----\n");
  write("own.key", "");
  const secure = write("tls.yaml", edit(three, "  stateDir:", `  ${tls}\n  stateDir:`));
  const swapped = await holdfast(["validate", secure], inFolder);
  assert.match(
    swapped.stderr,
    /^error: the edge cannot use .*own.crt.*\n.*tls.yaml:121:[\s\S]*the two may have been swapped/,
  );
  // An agent that already runs with this file still starts.
  assert.equal((await holdfast(["diff", vain, doubtful], inFolder)).code, exit.ok);
});

test("validate rejects an invalid zone file, and accepts one that is on another host", async () => {
  const text = edit(
    three,
    "admin: 127.0.0.1:8111",
    "admin: 127.0.0.1:8111\n  dns: { listen: 127.0.0.1:5353 }",
  ).concat(`---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  servers: [{ name: ns1, edge: edge-west, addresses: [203.0.113.8] }]
  regions: { eu-west: [203.0.113.8] }
  names: { www: { service: orders } }
  file: ./shop.zone
`);
  const file = write("named.yaml", text);
  assert.equal((await holdfast(["validate", file], inFolder)).code, exit.ok);
  write("shop.zone", "$TTL 300\nmail MX ten mx.example.net.\n");
  const { code, stderr } = await holdfast(["validate", file], inFolder);
  assert.equal(code, exit.invalid, stderr);
  assert.match(stderr, /^error: \S+\/shop.zone: line 2: .*\n +--> named.yaml:\d+:9\n/);
});

test("validate accepts several files, and explains how to validate a directory", async () => {
  const files = [write("good.yaml", three), write("bad.yaml", edit(three, "mode: auto", "mode: never"))];
  const { code, stdout, stderr } = await holdfast(["validate", ...files], inFolder);
  assert.equal(code, exit.invalid);
  assert.match(stdout, /^good.yaml is valid/);
  assert.match(stderr, /bad.yaml is not valid: 1 problem/);
  assert.match((await holdfast(["validate", "."], inFolder)).stderr, /cat \*\.yaml \| holdfast/);
});

test("validate shows a hundred problems, and says how many more there are", async () => {
  const { code, stderr } = await holdfast(["validate", "-"], {
    ...inFolder,
    input: "---\nkind: Region\n".repeat(60),
  });
  assert.equal(code, exit.invalid);
  assert.equal(stderr.match(/^error: /gm)?.length, 100);
  assert.match(stderr, /\.\.\. and 81 more; --json lists all\n\n<stdin> is not valid: 181 problems\n$/);
});

test("an unreadable file is reported with a remedy", async () => {
  const absent = await holdfast(["check", "absent.yaml"], inFolder);
  assert.equal(absent.code, exit.invalid);
  assert.match(absent.stderr, /cannot read absent.yaml: no such file\n.*help/);
  const binary = await holdfast(["validate", write("binary", new Uint8Array([0xff, 0xfe, 0x00]))], inFolder);
  assert.equal(binary.code, exit.invalid);
  assert.match(binary.stderr, /damaged UTF-16 text: save it as UTF-8/);
});

test("control characters in a file are escaped in its error messages", async () => {
  const hostile = edit(three, "mode: auto", 'mode: "\\e[31m" # \u001b[2J\u202e');
  const { stderr } = await holdfast(["validate", write("hostile.yaml", hostile)], inFolder);
  for (const mover of ["\u001b", "\u202e"]) assert.ok(!stderr.includes(mover));
  assert.match(stderr, /mode: "\\e\[31m" # ·\[2J·/);
});

test("check shows the worst case step by step, and exits with 0 if the objectives can be met", async () => {
  for (const name of exampleNames) {
    const { code, stdout } = await holdfast(["check", write(name, exampleText(name))], inFolder);
    assert.equal(code, exit.ok, stdout);
    assert.match(stdout, /recovered .*writes succeed again/);
  }
});

test("check exits with 7 and points to the objective that cannot be met", async () => {
  const { code, stdout } = await holdfast(
    ["check", write("tight.yaml", edit(three, "rto: 15s", "rto: 3s"))],
    inFolder,
  );
  assert.equal(code, exit.objectivesNotMet);
  assert.match(stdout, /^error: Service\/orders: .* exceeds the RTO of 3 s/);
  assert.match(stdout, /\^{6} recovery-exceeds-rto\n {3}= help: set leaseProfile: fast/);
});

test("check --round-trip changes the calculation, and rejects an invalid duration", async () => {
  const slow = await holdfast(["check", "--json", "--round-trip", "80ms"], inFolder);
  const { assumptions, recovery } = JSON.parse(slow.stdout);
  assert.equal(assumptions.roundTripMs, 80);
  assert.equal(recovery.silence.detectMs, 5130);
  const wrong = await holdfast(["check", "--round-trip", "80"], inFolder);
  assert.equal(wrong.code, exit.usage);
  assert.match(wrong.stderr, /such as 80ms/);
});

test("diff lists changes and warnings, and --exit-code shows whether there are any", async () => {
  write("after.yaml", edit(three, "./data/pg-west", "./data/moved"));
  const changed = await holdfast(["diff", "--exit-code", "holdfast.yaml", "after.yaml"], inFolder);
  assert.equal(changed.code, exit.failed);
  assert.match(
    changed.stdout,
    /~ DataStore\/orders-db members.pg-west.dataDir: .*\n {4}warning: Holdfast does not move the data/,
  );
  const same = await holdfast(["diff", "--exit-code", "-", "holdfast.yaml"], {
    ...inFolder,
    input: `# same\n${three}`,
  });
  assert.equal(same.code, exit.ok);
  assert.match(same.stdout, /are equivalent/);
});

test("diff shows a new service in full, and only the name of a removed one", async () => {
  const [orders = ""] = three.split("\n---\n").filter((text) => text.includes("kind: Service"));
  const more = `${three.trimEnd()}\n---\n${edit(orders, "name: orders", "name: billing")}\n`;
  const [before, after] = [write("one.yaml", three), write("two.yaml", more)];
  const added = await holdfast(["diff", before, after], inFolder);
  assert.match(added.stdout, /^\+ Service\/billing\n {4}tier: 0\n {4}objectives:\n.*\n {6}rto: 15s\n/);
  const removed = await holdfast(["diff", after, before], inFolder);
  assert.equal(removed.stdout, "- Service/billing\n\n0 added, 0 changed, 1 removed\n");
  const archive =
    "archive: { places: [ { name: near, to: { folder: { region: eu-west, path: /srv/past } } } ] }";
  const archived = write("archived.yaml", edit(three, "  members:", `  ${archive}\n  members:`));
  const field = await holdfast(["diff", before, archived], inFolder);
  assert.ok(field.stdout.startsWith(`+ DataStore/orders-db ${archive}\n`), field.stdout + field.stderr);
  assert.match((await holdfast(["diff", archived, before], inFolder)).stdout, /archive: .* keep: \d+d,/);
  const slower = write(
    "slower.yaml",
    edit(edit(three, "rto: 15s", "rto: 20s"), "Second: 3000", "Second: 4000"),
  );
  assert.match(
    (await holdfast(["diff", before, slower], inFolder)).stdout,
    /objectives\.rto: 15s -> 20s\n.*demand\.requestsPerSecond: 3000 -> 4000\n/,
  );
});

test("schema prints a JSON Schema", async () => {
  const { code, stdout } = await holdfast(["schema"]);
  assert.equal(code, exit.ok);
  assert.match(JSON.parse(stdout).$schema, /draft-07/);
});

test("an unknown command is a usage error that suggests the nearest one", async () => {
  const { code, stderr } = await holdfast(["validat"]);
  assert.equal(code, exit.usage);
  assert.match(stderr, /Did you mean validate\?/);
});

test("every command's help has an example, and asking for help is no error", async () => {
  for (const command of ["validate", "check", "schema", "diff"]) {
    const { code, stdout } = await holdfast([command, "--help"]);
    assert.equal(code, exit.ok);
    assert.match(stdout, /Examples?:\n {2}\S*.*holdfast/);
  }
});

test("every exit code is distinct and listed by --help", async () => {
  const codes = Object.values(exit);
  assert.equal(new Set(codes).size, codes.length);
  const { stdout } = await holdfast(["--help"]);
  for (const code of codes) assert.match(stdout, new RegExp(`(^|\\s)${code}  \\w`, "m"));
});

test("the version is that of the package", async () => {
  const manifest = JSON.parse(readFileSync(new URL("../../../package.json", import.meta.url), "utf8"));
  assert.equal((await holdfast(["--version"])).stdout, `${manifest.version}\n`);
});
