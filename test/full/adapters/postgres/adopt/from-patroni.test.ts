/** A member takes over the writes of a running Patroni cluster, and Patroni promotes no member afterwards. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspectCluster } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import {
  beginCopy,
  findHandoverObstacles,
  handoverOf,
  orderHandover,
} from "../../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { inspectOldPrimary } from "../../../../../src/adapters/postgres/adopt/old-primary.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import type { Handover } from "../../../../../src/adapters/postgres/server/storage/handover.ts";
import { untilCopied } from "../../../../adapters/postgres/adopt/old-primary.ts";
import { hasPatroni, Patroni } from "../../../../adapters/postgres/adopt/patroni.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("a paused Patroni hands its writes over, and neither starts its leader again nor promotes its replica", {
  timeout: 120_000,
  skip: hasPatroni ? false : "Patroni is not installed, or this is not root",
}, async (t) => {
  await using patroni = await Patroni.start();
  t.diagnostic("patroni runs");
  const { binDir } = await findBinaries({ account: findOsUser(undefined) });
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const member = lab.member("pg-a");
  const addresses = patroni.ports.map((port) => ({ host: "127.0.0.1", port }));
  const from = { addresses, user: "postgres", password: patroni.password, tls: {} };
  const inPlace = await inspectCluster({ member, dataDir: join(patroni.root, "pg-0", "data") });
  assert.match(inPlace.survey.obstacles.map(({ what }) => what).join("\n"), /^Patroni manages/m);
  const looked = await inspectRemotePrimary({ member, from });
  assert.deepEqual(looked.survey.obstacles, []);
  assert.deepEqual(
    looked.later.map(({ command }) => command),
    ["patronictl pause shop --wait"],
  );
  await beginCopy(member, looked);
  const a = await lab.open("pg-a");
  await untilCopied(a);
  await patroni.ctl("pause", "shop", "--wait");
  const handover = handoverOf(member) as Handover;
  assert.deepEqual(await findHandoverObstacles(handover), []);
  await orderHandover(member, "agent");
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  t.diagnostic("handed over");
  // Long enough for several of Patroni's loops.
  for (let look = 0; look < 10; look++) {
    assert.notEqual((await inspectOldPrimary(from)).kind, "writes");
    await sleep(300);
  }
  t.diagnostic(await patroni.ctl("list"));
});
