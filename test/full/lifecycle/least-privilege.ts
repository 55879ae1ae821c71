/** tls.md: hardening an existing installation, and the permissions of a hardened one. */
import assert from "node:assert/strict";
import { build } from "esbuild";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { checkHealthy } from "./checks.ts";
import type { Host } from "./host.ts";
import { queryMember, type Site, secrets } from "./site.ts";
import { within } from "./within.ts";

export async function harden(site: Site): Promise<void> {
  if (site.expected.isHardened) return;
  for (const host of site.running.toReversed()) {
    await host.run(`holdfast maintenance ${host.name} --begin --grace 1s --reason harden`);
    const output = await host.run("holdfast security harden");
    // The running processes still need this access.
    await host.read(`runuser -u $(stat -Lc %U ${secrets}) -- test -r ${secrets}/token`);
    await host.run(/systemctl restart .*/.exec(output)?.[0] ?? assert.fail(output));
    await host.run(`holdfast maintenance ${host.name} --end`);
    await host.run("holdfast security harden");
    await checkHealthy(site);
  }
  await site.any.run("holdfast restart");
  site.expected.isHardened = true;
}

/** A new command needs the permission of every database host. */
export async function newCommand(site: Site): Promise<void> {
  const line = "setting archive_cleanup_command = /bin/true";
  const apply = () =>
    site.apply((named) =>
      named("shop-db").setIn(["spec", "settings", "archive_cleanup_command"], "/bin/true"),
    );
  await checkUnusableSettings(site);
  for (const host of site.databaseHosts) {
    await assert.rejects(apply(), (error: Error) => error.message.includes(line));
    if (host !== site.any) await checkRolloutRefused(site, host, line);
    await host.run(`echo '${line}' >> /etc/holdfast/postgres.allow`);
  }
  await apply();
  for (const host of site.databaseHosts)
    await within(30, async () =>
      assert.match(await queryMember(host, "show archive_cleanup_command"), /true/),
    );
}

/** A refusal names every reason, and the status names a setting that has bypassed the topology. */
async function checkUnusableSettings(site: Site): Promise<void> {
  const conflict = "uses /var/lib/holdfast/log";
  await assert.rejects(
    site.apply((named) => {
      named("shop-db").setIn(["spec", "preload"], ["absent"]);
      named("shop-db").setIn(["spec", "settings", "log_directory"], "/var/lib/holdfast/log");
    }),
    ({ message }: Error) =>
      ["postgres.allow", "no library absent", conflict].every((text) => message.includes(text)),
  );
  for (const value of ["'/var/lib/holdfast/log'", "default"]) {
    await queryMember(site.any, `alter system set log_directory = ${value}`);
    await queryMember(site.any, "select pg_reload_conf()");
    await within(60, async () =>
      assert.equal(JSON.stringify(await site.status()).includes(conflict), value !== "default"),
    );
  }
}

/** Starts the rollout through the API, without the command's dry run, so that the topology reaches `host` in the control store. */
async function checkRolloutRefused(site: Site, host: Host, line: string): Promise<void> {
  const contents = `import { readFileSync } from "node:fs";
    import { connect } from "./src/cli/connect.ts";
    void (async () => {
    const text = readFileSync("/share/next.yaml", "utf8");
    await connect({}).ask(async (client) => {
      const after = (await client.topology()).digest;
      return client.changeTopology({ act: "apply", text, after, confirmWithinMs: 0, by: "test", why: "" });
    });
    process.exit();
    })();`;
  // An installation has no modules to import.
  await build({
    stdin: { contents, resolveDir: packageDirectory },
    outfile: "share/apply.cjs",
    bundle: true,
    platform: "node",
    define: { "import.meta": JSON.stringify({ url: "file:///usr/lib/holdfast/dist/src/apply.js" }) },
  });
  await site.any.run("/usr/lib/holdfast/bin/node /share/apply.cjs");
  await within(120, () => host.read(`journalctl -u holdfast-agent | grep -F '${line}'`));
  assert.equal(await queryMember(host, "show archive_cleanup_command"), "");
  // The agents may have rolled it back already.
  await site.any.attempt("holdfast config apply --take-back");
  await within(60, async () =>
    assert.doesNotMatch(await site.any.read("holdfast config apply --print"), /archive_cleanup/),
  );
  await checkHealthy(site);
}

/** Neither PostgreSQL's account nor the running server can open the secrets, and the witness has no CA key. */
export async function checkPermissions(site: Site): Promise<void> {
  await site.host("north").read(`cd ${secrets}; test ! -e trust/authority.key; test ! -e etcd-ca.key`);
  const denied = /Permission denied/;
  for (const host of site.databaseHosts) {
    assert.equal(await host.read(`stat -c %U ${secrets}`), "postgres");
    const agent = await host.read("systemctl show --value -p MainPID holdfast-agent");
    const files = ["token", "holdfast.key", "postgres.json", "trust/authority.key"].map(
      (name) => `${secrets}/${name}`,
    );
    for (const file of files) await assert.rejects(host.read(`runuser -u postgres -- cat ${file}`), denied);
    // The second host of a region runs no etcd.
    const state = host.name === "west-b" ? "topology.json" : "etcd/member/snap/db";
    for (const file of [...files, `/proc/${agent}/environ`, `/var/lib/holdfast/${state}`])
      await assert.rejects(queryMember(host, `select length(pg_read_binary_file('${file}'))`), denied);
    for (const directory of ["/etc/holdfast", "/var/lib/holdfast", "/var/lib/postgresql"])
      await assert.rejects(queryMember(host, `copy (select 1) to '${directory}/probe'`), denied);
  }
}
