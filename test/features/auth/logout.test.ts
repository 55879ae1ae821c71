/** A logout with clocks that differ, and without a control store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recordSignerOf } from "../../../src/adapters/adapters.ts";
import { createSessionToken } from "../../../src/features/auth/sessions.ts";
import type { Store } from "../../../src/ports/store.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { type OpenRegion, openRegion, openSharedStore } from "./region.ts";

function sessionOf({ secrets }: OpenRegion, name: string, at: number): string {
  const grant = { role: "operator", services: [], regions: [] } as const;
  const session = { id: "1", how: "session", name, grant, ofAccount: false, why: "" } as const;
  return createSessionToken({ ...session, at, until: at + 3_600_000 }, recordSignerOf(secrets));
}

test("a logout without the control store holds at its agent, spreads later, and survives a restart", async (t) => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  let isDown = true;
  const unreliable: Store = Object.assign(Object.create(null), {
    get: (...given: Parameters<Store["get"]>) =>
      isDown ? Promise.reject(new Error("down")) : store.get(...given),
    list: store.list.bind(store),
    watch: store.watch.bind(store),
    compareAndSwap: store.compareAndSwap.bind(store),
  });
  const west = await openRegion(root, "west", unreliable);
  let central = await openRegion(root, "central", store);
  t.after(async () => {
    await west.close();
    await central.close();
    await store.close();
  });
  const statusAt = async (region: OpenRegion, token: string) =>
    (await region.ask(token, "GET", "/v1/me")).status;
  // The agent that issued it is ten minutes ahead.
  const session = sessionOf(west, "ann", Date.now() + 600_000);
  const otherUser = sessionOf(west, "bob", Date.now());

  assert.equal((await west.ask(session, "POST", "/v1/logout")).status, 503);
  assert.deepEqual([await statusAt(west, session), await statusAt(central, session)], [401, 200]);
  isDown = false;
  await west.people.reconcile();
  await eventually("central refuses", 10_000, async () => (await statusAt(central, session)) === 401);
  await central.close();
  central = await openRegion(root, "central", store);
  await eventually("central has the users", 10_000, () => central.people.record.number > 0);
  assert.deepEqual([await statusAt(central, session), await statusAt(central, otherUser)], [401, 200]);
});
