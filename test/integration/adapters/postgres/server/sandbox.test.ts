/** PostgreSQL and its tools in a host's sandbox. Their account owns every file here, so only the sandbox denies access. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { LogAdvice } from "../../../../../src/adapters/postgres/server/checks/log-advice.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { hasSandbox } from "../../../../../src/adapters/postgres/server/process/landlock.ts";
import {
  launch,
  runTool,
  treePathsOf,
} from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import { sandboxFileIn, useSandboxOf } from "../../../../../src/adapters/postgres/server/process/sandbox.ts";
import { chownTree } from "../../../../../src/cli/setup/host.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const options = { skip: !hasSandbox() && "needs Landlock", timeout: 120_000 };

for (const { name, binDir } of await installations())
  test(
    `${name}: a sandboxed member works, and reaches no secret, record or process of the agent`,
    options,
    async (t) => {
      await using lab = await Lab.make(binDir, ["pg-a"]);
      const account = findOsUser(undefined);
      const { dataDir, address } = lab.member("pg-a");
      const [state, config, disk] = [
        join(lab.root, "pg-a"),
        join(lab.root, "config"),
        join(lab.root, "disk"),
      ];
      for (const directory of [state, config, disk]) mkdirSync(directory);
      const secret = join(state, "token");
      writeFileSync(secret, "secret");
      writeFileSync(
        sandboxFileIn(config),
        JSON.stringify({ hidden: [state], readOnly: [config], writable: [] }),
      );
      chownTree(lab.root, account);
      useSandboxOf(config);
      const agent = spawn("sleep", ["120"], { uid: account.uid, gid: account.gid, cwd: "/" });
      t.after(() => agent.kill());

      const [member] = await lab.cluster(0);
      assert.ok(member);
      const admin = await lab.admin("pg-a");
      await admin.query(`create tablespace fast location '${disk}'`);
      const beside = `${dataDir}.holdfast/tablespaces/first`;
      await admin.query(`copy (select where false) to program 'mkdir ${beside}'`);
      await admin.query(`create tablespace beside location '${beside}'`);
      await admin.query(`copy (select 1) to program 'cat > ${disk}/export'`);
      const denials = new LogAdvice();
      const warningAt = (now: number) => denials.check(`${dataDir}.holdfast/postgresql.log`, now);
      assert.equal(await warningAt(0), "");
      const newDisk = join(lab.root, "new-disk");
      mkdirSync(newDisk);
      chownTree(newDisk, account);
      await assert.rejects(admin.query(`create tablespace late location '${newDisk}'`), { code: "42501" });
      assert.ok((await warningAt(0)).includes(newDisk));
      assert.equal(await warningAt(600_000), "");
      for (const file of [secret, `/proc/${agent.pid}/environ`, `/proc/${agent.pid}/root${secret}`])
        await assert.rejects(admin.query("select pg_read_binary_file($1)", [file]), { code: "42501" }, file);
      for (const file of [sandboxFileIn(config), `${state}/topology.json`, `${dataDir}.holdfast/member.json`])
        await assert.rejects(admin.query(`copy (select 1) to '${file}'`), { code: "42501" }, file);
      for (const command of [`ln ${secret} hard`, `ln -s ${secret} soft`, `mv ${config} ${disk}`])
        await assert.rejects(
          admin.query(`copy (select where false) to program '${command}'`),
          { code: "38000" },
          command,
        );
      await admin.end();

      const binaries = await findBinaries({ binDir, account });
      const cat = (file: string) =>
        runTool({ binaries, account, program: "/bin/cat", args: [file], cwd: "/", signal: within(30_000) });
      assert.equal(await cat(`${disk}/export`), "1\n");
      await assert.rejects(cat(secret), { code: "HOLDFAST_PG_TOOL" });

      // Fencing must not miss a server whose launcher is still starting.
      ok(await member.end(within(5000)));
      const { child } = launch({
        binaries,
        account,
        dataDir,
        logFile: `${disk}/log`,
        socketDir: disk,
        port: address.port,
      });
      const exited = once(child, "exit");
      await killTree(treePathsOf(dataDir), within(5000));
      assert.deepEqual(await exited, [null, "SIGKILL"]);

      writeFileSync(sandboxFileIn(config), "{");
      await assert.rejects(cat(secret), { code: "HOLDFAST_PG_START" });
    },
  );
