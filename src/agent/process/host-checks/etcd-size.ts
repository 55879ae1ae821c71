/** Warns before this host's etcd member reaches its quota, at which the whole cluster refuses writes and no failover is possible. */
import { existsSync } from "node:fs";
import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { HostProblem } from "../../../core/model/host-requirements.ts";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { readEnvironment } from "../../../host/files/text-file.ts";

const defaultQuotaBytes = 2 * 1024 ** 3;

export async function checkEtcdSize(
  host: string,
  secretsDir: string,
  stateDir: string,
): Promise<readonly HostProblem[]> {
  const settings = join(dirname(secretsDir), "etcd");
  const database = await stat(join(stateDir, "etcd/member/snap/db")).catch(() => null);
  if (database === null || !existsSync(settings)) return [];
  // A negative quota disables it.
  const quotaBytes = Number(readEnvironment(settings).ETCD_QUOTA_BACKEND_BYTES) || defaultQuotaBytes;
  const percent = Math.floor((100 * database.size) / quotaBytes);
  if (percent < 50) return [];
  return [
    {
      code: "store-size",
      subject: host,
      severity: percent < 80 ? "warning" : "error",
      text: `etcd on ${host} uses ${percent} % of its quota of ${describeSize(quotaBytes)}, at which it refuses all writes`,
      advice: "defragment it: see docs/guide/manual-installation.md#size-and-defragmentation",
    },
  ];
}
