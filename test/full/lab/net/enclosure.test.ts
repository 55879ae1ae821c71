/** A lab that a non-root user runs in a user namespace: another shell can inject faults and read its status, and it leaves nothing behind. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { chmodSync, existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";
import { type TestContext, test } from "node:test";
import {
  adviceOn,
  closeUserNamespace,
  isInUserNamespace,
  processesOf,
} from "../../../../src/lab/net/user-namespace.ts";
import { eventually } from "../../../eventually.ts";
import { isAlive, reaperOf, running } from "../../../lab/net/lab-process.ts";
import { Person } from "../../../lab/net/person.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";

/** Whether this machine forbids user namespaces, or lacks another requirement. */
function isLeftOutFor(person: Person, context: TestContext): boolean {
  if (isLeftOut(context, person.missing)) return true;
  const missing = person.ask("scenarios/requirements.ts", "tell(part.missingForLabs())") as string[];
  const why = person.ask("net/user-namespace.ts", "tell(part.userNamespaceProblem())");
  return isLeftOut(context, [...missing, ...(why === null ? [] : [why as string])]);
}

for (const [what, settings, advice] of [
  [
    "a namespace limit of 0",
    { "user.max_user_namespaces": "0" },
    /"sudo sysctl -w user\.max_user_namespaces=10000"/,
  ],
  [
    "the sysctl restrictions of Debian and AppArmor",
    { "kernel.unprivileged_userns_clone": "0", "kernel.apparmor_restrict_unprivileged_userns": "1" },
    /unprivileged_userns_clone=1" and "sudo sysctl -w kernel\.apparmor_restrict_unprivileged_userns=0"/,
  ],
  ["a restriction that no sysctl shows", { "user.max_user_namespaces": "9000" }, /container/],
] as const)
  test(`a user who cannot create namespaces because of ${what} is told what to do`, () => {
    const reported = adviceOn((name) => (settings as Record<string, string>)[name] ?? null);
    assert.match(reported, advice);
    assert.match(reported, /sudo.*"holdfast demo"/s);
    assert.equal(reported.includes("9000"), false);
  });

test("a labs directory that others can write to is not trusted, and two labs cannot claim the same number", {
  timeout: 60_000,
}, (context) => {
  using person = new Person();
  if (isLeftOut(context, person.missing)) return;
  const claims = "part.makeLabsDirectory(); tell([part.claim(0), part.claim(0), part.claim(1)])";
  assert.deepEqual(person.ask("scenarios/labs.ts", claims), [true, false, true]);
  assert.equal((person.ask("scenarios/labs.ts", "tell(part.findLabs())") as unknown[]).length, 2);
  chmodSync(person.labsFolder, 0o777);
  assert.deepEqual(person.ask("scenarios/labs.ts", "tell(part.findLabs())"), []);
  const refused = "try { part.makeLabsDirectory(); tell(null); } catch (error) { tell(error.message); }";
  assert.match(person.ask("scenarios/labs.ts", refused) as string, /writable by others.*TMPDIR/);
});

test("a non-root user is refused a scenario with disk faults before anything starts", {
  timeout: 120_000,
}, (context) => {
  using person = new Person();
  if (isLeftOutFor(person, context)) return;
  const { status, stderr } = person.holdfast("lab", "run", "disk-full-at-primary");
  assert.equal(status, 4, stderr);
  assert.match(stderr, /only root may mount disks.*sudo/);
  assert.equal(existsSync(person.labsFolder), false);
});

test("if user namespaces are disabled, the lab reports that with a remedy", {
  timeout: 120_000,
}, (context) => {
  using person = new Person();
  if (isLeftOutFor(person, context)) return;
  const { status, stderr } = person.holdfastAlone("lab", "up");
  assert.equal(status, 4, stderr);
  assert.match(stderr, /cannot run here: .*"sudo sysctl -w user\.max_user_namespaces=10000".*sudo.*demo/s);
});

for (const [who, isReaperKilled] of [
  ["its cleanup process removes all of it", false],
  ["`lab down` removes all of it if its cleanup process was killed too", true],
] as const)
  test(`when a non-root user's lab is killed with SIGKILL, ${who}`, {
    timeout: 300_000,
  }, async (context) => {
    using person = new Person();
    if (isLeftOutFor(person, context)) return;
    const lab = person.start("lab", "up");
    const exited = once(lab, "exit");
    let enclosure = "";
    try {
      const { file, state } = await running(lab, person.labsFolder);
      enclosure = state.enclosure ?? "";
      assert.ok(isInUserNamespace(enclosure, state.pid));
      assert.equal(existsSync("/run/holdfast-enclosure.json"), false, "this process is in no enclosure");
      await eventually("everything in regions runs as the person, without any power", 60_000, () =>
        state.processes.every(({ pid }) => isUnprivileged(pid, person.uid)),
      );
      const fault = person.holdfast("lab", "fault", "blackhole", "--region", "eu-west");
      assert.equal(fault.status, 0, fault.stderr);
      assert.match(fault.stdout, /eu-west is cut off in both directions/);
      // The other regions' agents are reached from the machine's address inside the lab (NETWORK-3).
      await eventually("the status can be asked for from another shell", 60_000, () => {
        const { status, stdout } = person.holdfast("status", "--state", file);
        return status !== 4 && stdout.includes("eu-central");
      });
      const inside = processesOf(enclosure);
      assert.ok(10 < inside.length, `${inside.length} processes`);
      if (isReaperKilled) process.kill(reaperOf(lab), "SIGKILL");
      lab.kill("SIGKILL");
      await exited;
      if (isReaperKilled) {
        assert.ok(0 < processesOf(enclosure).length, "it has not been cleaned up yet");
        const down = person.holdfast("lab", "down");
        assert.equal(down.status, 0, down.stderr);
      }
      // The cleanup process is among these processes, and exits last.
      await eventually("everything is gone", 120_000, () => !inside.some(isAlive));
      assert.deepEqual(processesOf(enclosure), []);
      assert.equal(existsSync(dirname(state.topologyFile)), false);
      assert.deepEqual(readdirSync(person.labsFolder), []);
    } finally {
      lab.kill("SIGKILL");
      await closeUserNamespace(enclosure);
    }
  });

function isUnprivileged(pid: number, uid: number): boolean {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return new RegExp(`^Uid:\\s+${uid}\\s`, "m").test(status) && /^CapEff:\s+0+$/m.test(status);
}
