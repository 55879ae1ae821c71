/**
 * Users at the CLI of a real agent: accounts, a real identity provider, each command's rule, and break-glass
 * access.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { createCa, findFreePorts } from "../../../src/adapters/adapters.ts";
import { exit } from "../../../src/cli/exit.ts";
import { spellingOf, withoutNoun } from "../../../src/cli/help/nouns.ts";
import { type Action, rules } from "../../../src/core/auth/rules.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { browse, type RunningProvider, startProvider } from "../../cli/identity-provider.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast, type Run } from "../../cli/run.ts";
import { runHere } from "../../cli/run-here.ts";
import { until } from "../../edge/parts/edges.ts";
import { compareTable } from "../../features/auth/guide.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const cli = programFile("src/cli/cli.ts");
const home = temporaryDirectory();
let agent: ChildProcess;
let provider: RunningProvider;

const loginOf = (who: string) => join(home, `config-${who}/holdfast/people.token`);

/** Runs as a user with their own directory, or with `null` as root on the agent's host. */
function run(who: string | null, ...args: readonly string[]): Promise<Run> {
  const token = who === null ? ["--token-file", join(home, "secrets/token")] : [];
  return runHere([...args, ...token, "--topology", join(home, "holdfast.yaml")], envOf(who));
}

function envOf(who: string | null) {
  return { XDG_CONFIG_HOME: join(home, `config-${who}`) };
}

async function add(who: string, role: string): Promise<void> {
  const added = await run(null, "users", "add", who, "--role", role);
  assert.equal(added.code, exit.ok, added.stderr);
  mkdirSync(dirname(loginOf(who)), { recursive: true });
  writeFileSync(loginOf(who), added.stdout);
}

before(async () => {
  provider = await startProvider("holdfast");
  const [agentPort, origin, http, admin] = await findFreePorts(4);
  writeOneRegion(home, {
    name: "people",
    leaseProfile: "fast",
    ports: { agent: agentPort, origin, http, admin },
    orders: "  levels: { flags: { all: true }, steps: [{ name: lean, flags: { all: false } }] }\n",
  });
  const place = ["--region", "west", "--secrets-dir", "secrets", "--state-dir", "state"];
  agent = spawn(process.execPath, [cli, "agent", "--topology", "holdfast.yaml", ...place], {
    cwd: home,
    stdio: "ignore",
  });
  const isReady = () =>
    fetch(`http://127.0.0.1:${agentPort}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  await until(isReady, "the agent has read the control store", 60_000);
});

after(async () => {
  provider?.close();
  agent?.kill();
  if (agent && agent.exitCode === null) await once(agent, "exit");
});

test("a user with an account acts under their own name, within their role", async () => {
  const added = await run(null, "users", "add", "on-call", "--role", "operator");
  const login = ["login", "--with-token", "--topology", "holdfast.yaml"];
  const saved = await holdfast(login, { cwd: home, env: envOf("on-call"), input: `Bearer ${added.stdout}` });
  assert.match(saved.stdout, /^on-call: operator, with a token until /, saved.stderr);
  const empty = await holdfast(login, { cwd: home, env: envOf("on-call"), input: "\n" });
  assert.match(empty.stderr, /^standard input is empty: /);
  const wrong = await holdfast(login, { cwd: home, env: envOf("on-call"), input: "hfp_wrong" });
  assert.equal(wrong.code, exit.refused, wrong.stderr);
  const done = await run(
    "on-call",
    "degrade",
    "orders",
    "--level",
    "1",
    "--reason",
    "a\ntest",
    "--no-wait",
    "--json",
  );
  assert.equal(done.code, exit.ok, done.stderr);
  assert.equal((JSON.parse(done.stdout) as { order: { by: string } }).order.by, "on-call");
  const slip = await run(null, "users", "add", "bo", "--role", "viewer", "--service", "ordrs");
  assert.match(slip.stderr, /warning: there is no service ordrs yet; known: orders\n/);
  assert.doesNotMatch(slip.stderr, /earlier token/);
  const again = await run(null, "users", "add", "bo", "--role", "viewer");
  assert.match(
    again.stderr,
    /an earlier token of bo stays valid; if it is lost: holdfast auth users revoke \w+\n$/,
  );
  const refused = await run("on-call", "users", "add", "newcomer", "--role", "admin");
  assert.equal(refused.code, exit.refused);
  assert.match(refused.stderr, /rule "change-trust" .*needs admin, and on-call is operator/);
  const listed = await run("on-call", "audit", "list");
  assert.match(listed.stdout, /done {4}on-call: degrade to level 1 \(orders\): a test\n/);
  assert.match(listed.stdout, /refused on-call: add newcomer as admin: rule "change-trust"/);
});

test("an identity provider login grants the role of an account or group, or explains why it does not", async () => {
  const set = ["--issuer", provider.issuer, "--client-id", "holdfast", "--group", "sre=operator"];
  const named = await run(null, "users", "provider", ...set);
  assert.equal(named.code, exit.ok, named.stderr);
  const logIn = async (who: string, way: "code" | "browser") => {
    let page = Promise.resolve("");
    let isOpen = false;
    const { code, stdout, stderr } = await runHere(
      ["login", "--by", way, "--topology", join(home, "holdfast.yaml")],
      envOf(who),
      (output) => {
        const url = way === "code" ? /or open (\S+)\n/.exec(output)?.[1] : /^Open (\S+)\n/m.exec(output)?.[1];
        if (url === undefined || isOpen) return;
        isOpen = true;
        page = browse(url, who);
      },
    );
    return { code, said: stdout + stderr, page: await page };
  };
  const byGroup = await logIn("sre@example.com", "code");
  assert.equal(byGroup.code, exit.ok, byGroup.said);
  assert.match(byGroup.said, /^sre@example.com: operator, logged in at the identity provider until /m);
  const byBrowser = await logIn("sre@example.com", "browser");
  assert.equal(byBrowser.code, exit.ok, byBrowser.said);
  assert.match(byBrowser.page, /go back to the terminal/);
  await run(null, "users", "add", "jane.doe@example.com", "--role", "viewer", "--no-token");
  const inCapitals = await logIn("Jane.Doe@Example.com", "browser");
  assert.match(inCapitals.said, /^jane.doe@example.com: viewer, /m);
  const nobody = await logIn("stranger@example.com", "browser");
  assert.equal(nobody.code, exit.refused, nobody.said);
  assert.match(
    nobody.said,
    /stranger@example.com has no account here and is in no group with a role \(groups: all\)/,
  );
  const unverified = await logIn("new@example.com", "browser");
  assert.match(unverified.said, /has not verified the email address new@example.com/);
});

test("break-glass access works while the identity provider is down, and is visible to all users", async () => {
  provider.close();
  const gone = await run("approver-of-provider", "login");
  assert.notEqual(gone.code, exit.ok);
  assert.match(gone.stderr, /holdfast auth break-glass/);
  const opened = await run(null, "break-glass", "--reason", "nobody can log in", "--for", "30m");
  assert.equal(opened.code, exit.ok, opened.stderr);
  assert.match(opened.stdout, /^for 30m \(until .*\) your commands have admin rights/);
  const seen = await run("on-call", "status");
  assert.match(seen.stdout, /\(emergency access\) has emergency admin access until \S+: nobody can log in/);
  const own = await runHere(["whoami", "--topology", join(home, "holdfast.yaml")], envOf(null));
  assert.match(own.stdout, /^\S+ \(emergency access\): admin, with an emergency access until /);
  // Another user closes it. The first user logs in, and no command keeps using the expired access.
  const place = ["--topology", join(home, "holdfast.yaml")];
  const end = ["break-glass", "--end", "--token-file", join(home, "secrets/token"), ...place];
  const ended = await runHere(end, envOf("elsewhere"));
  assert.equal(ended.code, exit.ok, ended.stderr);
  const login = ["login", "--with-token", "--topology", "holdfast.yaml"];
  const input = readFileSync(loginOf("on-call"), "utf8");
  const saved = await holdfast(login, { cwd: home, env: envOf(null), input });
  assert.equal(saved.code, exit.ok, saved.stderr);
  assert.match((await runHere(["whoami", ...place], envOf(null))).stdout, /^on-call: operator, /);
  assert.doesNotMatch((await run("on-call", "status")).stdout, /has emergency/);
});

test("audit verify finds a changed byte in a region's file", async () => {
  const whole = await run("on-call", "audit", "verify");
  assert.equal(whole.code, exit.ok, whole.stdout);
  assert.match(whole.stdout, /^✓ west: \d+ entries, intact$/m);
  const file = join(home, "state/audit/audit.jsonl");
  writeFileSync(file, readFileSync(file, "utf8").replace('"who":"on-call"', '"who":"newcomer"'));
  const changed = await run("on-call", "audit", "verify");
  assert.equal(changed.code, exit.damaged);
  assert.match(changed.stdout, /✗ west: entry \d+ was changed: its text does not match its hash/);
});

/** Commands that call agents -> their required arguments. */
const asking: Readonly<Record<string, readonly string[]>> = {
  purge: [],
  silence: ["--all", "--for", "1h", "--reason", "a test"],
  status: [],
  "routers list": [],
  sessions: [],
  readiness: [],
  "incident list": [],
  review: ["orders-1"],
  "review --note": ["a test", "orders-1"],
  "drill inject": ["region-errors", "--region", "west", "--service", "orders", "--reason", "a test", "--yes"],
  "drill stop": [],
  "drill history": [],
  "drill record": [join(home, "drill.json")],
  evidence: [join(home, "evidence")],
  whoami: [],
  "audit list": [],
  "audit verify": [],
  console: [],
  upgrade: [],
  "upgrade postgres": ["db", "--to", "18"],
  "secrets status": [],
  "secrets fetch": ["--secrets-dir", join(home, "secrets")],
  "secrets rotate": ["app"],
  "secrets retire": ["app"],
  "secrets restrict": [],
  "tls upgrade": ["--no-wait"],
  "tls rotate": ["--no-wait"],
  "tls retire": ["--no-wait"],
  "tls revoke": ["--no-wait", "--file", join(home, "stolen.pem")],
  switchover: ["db"],
  failback: ["db"],
  restart: ["db", "--rolling"],
  reseed: ["db", "--region", "west"],
  "backup now": [],
  approve: ["db"],
  failover: ["db", "--if-epoch", "1", "--reason", "a test", "--allow-data-loss"],
  degrade: ["orders", "--level", "0"],
  drain: ["west", "--reason", "a test", "--no-wait"],
  undrain: ["west", "--no-wait"],
  maintenance: ["west", "--begin", "--reason", "a test", "--timeout", "1s"],
  "plan leave": ["west"],
  "plan return": ["west"],
  "plan show": ["leave", "west"],
  "plan check": [],
  "plan run": ["leave", "west", "--no-wait"],
  "plan runs": [],
  "plan answer": ["west.0", "stop"],
  diff: ["--running"],
  apply: [join(home, "next.yaml")],
  "operations list": [],
  acknowledge: [],
  settle: ["7-1", "--reason", "a test"],
  conflicts: [],
  notify: ["on-call"],
  confirm: ["abc"],
  "users list": [],
  "users add": ["newcomer", "--role", "viewer"],
  "users remove": ["newcomer"],
  "users token": ["newcomer"],
  "users revoke": ["newcomer"],
  "users provider": ["--none"],
  "users shared-token": ["processes"],
  "users sign-out": [],
  "break-glass": ["--reason", "a test"],
};

test("each command that calls agents is authorized by the rule that the guide names", async () => {
  await add("vera", "viewer");
  await add("limited", "operator");
  writeFileSync(join(home, "stolen.pem"), (await createCa("stolen")).certificate);
  const text = readFileSync(join(home, "holdfast.yaml"), "utf8");
  writeFileSync(join(home, "next.yaml"), text.replace("leaseProfile: fast", "leaseProfile: balanced"));
  const verdict = { met: true, checks: [], figures: { writeGapMs: 1 }, problems: [] };
  const played = [{ name: "etcd-down", at: 1, verdict }];
  writeFileSync(join(home, "drill.json"), JSON.stringify({ schema: 1, played }));
  const rows = [["command", "rule", "who"]];
  for (const [command, more] of Object.entries(asking)) {
    // A viewer is refused, with the name of the rule.
    const askAs = async (who: string) => {
      const place = ["--topology", join(home, "holdfast.yaml"), "--token-file", loginOf(who)];
      const { stderr } = await runHere([...command.split(" "), ...more, ...place]);
      const named = /rule "([a-z-]+)"/.exec(stderr)?.[1] as Action | undefined;
      assert.doesNotMatch(stderr, /UNAUTHENTICATED|UNREACHABLE/, command);
      return named;
    };
    const first = await askAs("vera");
    // Some commands first read data that needs a permission.
    const named =
      first !== undefined && "reads" in rules[first] ? ((await askAs("limited")) ?? first) : first;
    const rule = named ?? "see";
    const { roles, needsSecond } = { needsSecond: false, ...rules[rule] };
    const who = roles.length === 0 ? "the shared token of a host" : roles.join(", ");
    rows.push([
      `\`holdfast ${spellingOf(command)}\``,
      `\`${rule}\``,
      `${who}${needsSecond ? "; with a second user" : ""}`,
    ]);
  }
  compareTable("commands", rows);

  const reference = readFileSync(new URL("../../../docs/reference/cli.md", import.meta.url), "utf8");
  const all = reference
    .split(/^## /m)
    .filter((section) => section.includes("(#which-agent-a-command-asks)"))
    .map((section) => /^`holdfast ([^`]+)`/.exec(section)?.[1] ?? "")
    .map((name) => withoutNoun(name.split(" ")).join(" "));
  const open = ["login", "logout"];
  // Its request is sent only for an open operation. The table of routes covers it.
  const viaRoutes = ["operations cancel"];
  assert.deepEqual(
    all.filter(
      (name) => !(name in asking || spellingOf(name) in asking) && ![...open, ...viaRoutes].includes(name),
    ),
    [],
    "say above what else they need",
  );
});
