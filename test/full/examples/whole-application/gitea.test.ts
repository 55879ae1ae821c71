/** Gitea as a singleton, with its repositories, attachments and queues in one directory. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { findSingletons } from "../../../../src/host/singleton-processes.ts";
import { missingForNetworks } from "../../../../src/lab/scenarios/requirements.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { fetchOk, runOrdeal } from "./ordeal.ts";
import { sshServer, startSite, uploadsCommand } from "./site.ts";

const gitea = "/opt/holdfast-applications/bin/gitea";

/** Repositories have the path of the settings in their hooks, so both hosts share that path. */
const settings = `[server]
HTTP_PORT = 8080
DISABLE_SSH = true
[database]
DB_TYPE = postgres
HOST = $PGHOST:$PGPORT
NAME = $PGDATABASE
USER = $PGUSER
PASSWD = $PGPASSWORD
[security]
INSTALL_LOCK = true
SECRET_KEY = test
INTERNAL_TOKEN = test
[indexer]
ISSUE_INDEXER_TYPE = db
[oauth2]
ENABLED = false
[cron.update_checker]
ENABLED = false
[log]
LEVEL = warn`;

const start = `export GITEA_WORK_DIR=$PWD/files
gitea="${gitea} --config $ROOT/app.ini"
cat > $ROOT/app.ini <<END
${settings}
END
if [ ! -e $ROOT/token ]; then
  $gitea migrate
  $gitea admin user create --username staff --random-password --email staff@example.com --must-change-password=false
  $gitea admin user generate-access-token --username staff --scopes all --raw > $ROOT/token
fi
exec $gitea web`;

test("Gitea moves with its primary", { timeout: 900_000 }, async (t) => {
  if (isLeftOut(t, [...missingForNetworks(), ...[gitea, "/usr/sbin/sshd"].filter((one) => !existsSync(one))]))
    return;
  const site = await startSite(t, {
    commands: { uploads: uploadsCommand, gitea: start },
    servers: { ssh: sshServer },
    healthPath: "/assets/img/logo.svg",
    dataStore: () => ({
      followingState: [{ run: "uploads", rejoinEvery: "5s" }],
      singletons: [{ run: "gitea", serves: "orders" }],
    }),
  });
  const first = site.edge(site.primary());
  await eventually("Gitea", 180_000, () => fetchOk(`${first}/api/v1/version`).then(Boolean, () => false));
  const headers = {
    authorization: `token ${readFileSync(join(site.root, "token"), "utf8").trim().split("\n").at(-1)}`,
  };
  const post = (path: string, body: object) =>
    fetchOk(`${first}/api/v1/${path}`, {
      method: "POST",
      headers: { ...headers, "content-type": "application/json" },
      body: JSON.stringify(body),
    });
  await post("user/repos", { name: "shop" });
  await post("repos/staff/shop/issues", { title: "Uploads" });

  const clone = join(site.root, "clone");
  const git = (...args: string[]) =>
    promisify(execFile)(
      "git",
      [
        "-c",
        `http.extraHeader=Authorization: ${headers.authorization}`,
        "-c",
        "user.name=Staff",
        "-c",
        "user.email=staff@example.com",
        ...args,
      ],
      {
        env: { PATH: process.env.PATH, GIT_TERMINAL_PROMPT: "0" },
      },
    );
  await git("init", "--initial-branch=main", clone);
  const attachments = new Map<string, string>();
  let clones = 0;

  const producers = {
    attachment: {
      states: ["uploads"],
      pauseMs: 300,
      async write(id: string, edge: string) {
        const body = new FormData();
        body.set("attachment", new Blob([id.padEnd(20_000)]), `${id}.txt`);
        const response = await fetchOk(`${edge}/api/v1/repos/staff/shop/issues/1/assets`, {
          method: "POST",
          headers,
          body,
        });
        attachments.set(id, ((await response.json()) as { uuid: string }).uuid);
      },
      async missing(ids: readonly string[], edge: string) {
        const missing: string[] = [];
        for (const id of ids) {
          const response = await fetch(`${edge}/attachments/${attachments.get(id)}`, { headers });
          if ((await response.text()) !== id.padEnd(20_000)) missing.push(id);
        }
        return missing;
      },
    },
    // Each commit replaces a file and gets a branch of its own, so that a later push does not bring back a lost one.
    commit: {
      states: ["uploads"],
      pauseMs: 500,
      async write(id: string, edge: string) {
        writeFileSync(join(clone, "file"), id);
        await git("-C", clone, "add", "file");
        await git("-C", clone, "commit", "-m", id);
        await git("-C", clone, "push", `${edge}/staff/shop.git`, "HEAD:main", `HEAD:refs/heads/${id}`);
      },
      async missing(ids: readonly string[], edge: string) {
        // A clone fails if a reference lacks one of its objects.
        const mirror = `${clone}-${clones++}`;
        await git("clone", "--mirror", `${edge}/staff/shop.git`, mirror);
        const { stdout } = await git("-C", mirror, "branch", "--format=%(refname:short)");
        return [...new Set(ids).difference(new Set(stdout.split("\n")))];
      },
    },
  };
  await runOrdeal(t, site, producers, async () => {
    const dataDir = site.lab.world.region(site.primary()).member?.dataDir ?? "";
    const web = findSingletons(dataDir).find(({ pid }) =>
      readFileSync(`/proc/${pid}/cmdline`, "utf8").endsWith("web\0"),
    );
    assert.ok(web);
    process.kill(web.pid, "SIGTERM");
  });

  await t.test("the status does not expect Gitea beside the standby", async () => {
    assert.deepEqual((await site.status()).services[0]?.down, []);
  });
});
