/** An external primary, and an empty member that can replicate from it. */
import type { TestContext } from "node:test";
import { beginCopy } from "../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { Lab } from "../lab.ts";
import { makeOldPrimary, untilCopied } from "./old-primary.ts";

/** Both are removed after the test. */
export async function makeHandoverLab(t: TestContext, conf = "", binDir?: string) {
  const stack = new AsyncDisposableStack();
  t.after(() => stack.disposeAsync());
  const { old, from } = await makeOldPrimary(conf, binDir);
  stack.use(old);
  const lab = stack.use(await Lab.make(binDir ?? old.binaries.binDir, ["pg-a"]));
  const member = lab.member("pg-a");
  /** Starts the member as a standby of the old primary, and waits until it has all the data. */
  const replicate = async () => {
    await beginCopy(member, await inspectRemotePrimary({ member, from }));
    const standby = await lab.open("pg-a");
    await untilCopied(standby);
    return standby;
  };
  return { old, from, lab, member, replicate };
}
