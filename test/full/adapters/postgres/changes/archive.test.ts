/** User-defined recovery commands, such as `restore_command`, do not block a promotion. */
import assert from "node:assert/strict";
import { chmodSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { findPostmasterByPidFile } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

/** How a command behaves while its server is down: ssh exits with 255 at once, or waits for the network. */
const troubles = { refuses: "exit 255", hangs: "sleep 600" };

for (const { name, binDir } of await installations())
  describe(name, () => {
    for (const [how, trouble] of Object.entries(troubles))
      test(`a standby is promoted while the server of the user's WAL archive ${how}`, async () => {
        await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
        const at = (file: string) => join(lab.root, file);
        const script = at("archive");
        // Its first argument names the file that records the call.
        writeFileSync(script, `#!/bin/sh\n[ -e ${at("away")} ] || exit 1\ntouch $1\n${trouble}\n`);
        chmodSync(script, 0o755);
        chmodSync(lab.root, 0o777);
        const settings = {
          restore_command: `${script} ${at("asked")} %f "%p" # as the guide of a backup tool says`,
          archive_cleanup_command: `${script} ${at("cleaned")} %r`,
          recovery_end_command: `sleep 4; touch ${at("ended")}`,
        };
        const a = await lab.open("pg-a", { settings });
        const b = await lab.open("pg-b", { settings });
        ok(await a.initialize({ epoch: 1 }, within(30_000)));
        ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
        const upstream = lab.upstream("pg-a", 1);
        ok(await b.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
        ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));
        const writer = await lab.writer("pg-a");
        await writer.write("acknowledged");
        const running = findPostmasterByPidFile(lab.treePlace("pg-b"));
        assert.ok(running);

        writeFileSync(at("away"), "");
        const [admin, reader] = [await lab.admin("pg-a"), await lab.admin("pg-b")];
        await admin.query("checkpoint");
        await admin.end();
        // It exits with the server, or when the command does.
        const cleaning = reader.query("checkpoint").catch(() => undefined);
        const isThere = (file: string) =>
          until(() => existsSync(at(file)) || undefined, 10, within(20_000)).catch(() => assert.fail(file));
        await isThere("cleaned");
        ok(await a.end(within(5000)));
        writer.close();
        await isThere("asked");
        ok(await b.seal({ basis: 1 }, within(5000)));
        ok(await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-a"] }, within(5000)));
        assert.equal(existsSync(at("ended")), false, "the promotion waited for recovery_end_command");
        ok(await b.setQuorum({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
        assert.deepEqual(findPostmasterByPidFile(lab.treePlace("pg-b")), running, "it continued throughout");
        const next = await lab.writer("pg-b");
        await next.write("after");
        assert.deepEqual(await next.keys(), new Set(["acknowledged", "after"]));
        next.close();
        await cleaning;
        await reader.end();
        await isThere("ended");
      });

    test("a planned stop finishes although archive_command hangs, and the standby has all WAL", async () => {
      await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
      const settings = {
        archive_mode: "on",
        archive_command: "sleep 600",
      };
      const [a, b] = [await lab.open("pg-a", { settings }), await lab.open("pg-b", { settings })];
      ok(await a.initialize({ epoch: 1 }, within(30_000)));
      ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
      ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
      ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));
      const writer = await lab.writer("pg-a");
      await writer.write("acknowledged");
      writer.close();
      const admin = await lab.admin("pg-a");
      await admin.query("select pg_switch_wal()");
      const archives = async () => {
        const { rows } = await admin.query(
          "select from pg_stat_activity where wait_event = 'ArchiveCommand'",
        );
        return rows.length > 0 || undefined;
      };
      await until(archives, 20, within(20_000));
      await admin.end();
      const { position } = ok(await a.stopGracefully(within(10_000)));
      assert.ok(position <= ok(await b.seal({ basis: 1 }, within(5000))).position);
    });
  });
