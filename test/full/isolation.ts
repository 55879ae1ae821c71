/** Runs a shell script in its own user, network, mount and process namespaces, where a kubelet or systemd cannot change the host. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";

/** Resolves with the exit code. Only root can map the user ids. */
export async function runInNamespaces(script: string, args: readonly string[]): Promise<number | null> {
  const namespaces = "--net --ipc --uts --mount --pid --fork --mount-proc --kill-child";
  const afterMapping = `echo && read -r _ && exec unshare ${namespaces} sh "$@"`;
  const child = spawn("unshare", ["--user", "sh", "-c", afterMapping, "sh", script, ...args], {
    stdio: ["pipe", "pipe", "inherit"],
    env: { PATH: "/usr/sbin:/usr/bin:/sbin:/bin" },
  });
  const exited = once(child, "exit");
  await Promise.race([once(child.stdout, "data"), exited]);
  for (const map of ["uid_map", "gid_map"]) writeFileSync(`/proc/${child.pid}/${map}`, "0 0 65536");
  child.stdout.pipe(process.stdout, { end: false });
  child.stdin.end("\n");
  await exited;
  return child.exitCode;
}
