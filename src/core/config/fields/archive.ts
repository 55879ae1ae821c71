/** The archive of a data store: the fields, and what they compile to. */

import type { ArchivePolicy } from "../../model/topology.ts";
import {
  byDefault,
  choice,
  duration,
  list,
  object,
  optional,
  required,
  type ValueOf,
  variant,
} from "../decoding/shape.ts";
import { absolutePath } from "../decoding/units.ts";
import { assemblePlacement, hostField } from "./hosts.ts";
import { url } from "./notification.ts";

const path = (example: string) => ({ kind: "path", example }) as const;
const text = (pattern: string, expected: string, example: string) =>
  ({ kind: "text", pattern, expected, example }) as const;

const prefix = byDefault(
  text(
    "^([A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*)?$",
    "names with / between them, and none at either end",
    "holdfast",
  ),
  '""',
  "Prefix of all object names.",
);

const azure = object({
  account: required(
    text("^[a-z0-9]{3,24}$", "the name of a storage account alone, not its URL", "acmearchive"),
    "Storage account of Azure Blob Storage, which is a preview. Any running region with a member can write to it.",
  ),
  container: required(
    text(
      "^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$",
      "the name of a container alone (a path in it is the `prefix`)",
      "archive",
    ),
    "Existing container in that account.",
  ),
  jurisdiction: required(
    { kind: "name" },
    "Jurisdiction in which the account legally is, such as `eu`. `sovereignty` applies to it as it does to members.",
  ),
  endpoint: optional(
    url("https://acmearchive.blob.core.usgovcloudapi.net"),
    "URL of the account's Blob service. Absent: `https://ACCOUNT.blob.core.windows.net`.",
  ),
  prefix,
  credentialsFile: optional(
    path("secrets/archive-azure"),
    "File on the agents' hosts with nothing but an access key of the account, or a SAS token. Absent: the host's managed identity.",
  ),
  clientId: optional(
    text("^[0-9a-fA-F-]{36}$", "a client ID, which is a UUID", "5f1c0b7e-3a52-4c0e-9d41-7b6a2e8c9f03"),
    "Client ID of a user-assigned managed identity. Absent: the system-assigned one.",
  ),
});

export const archiveKind = object({
  places: required(
    list(
      object({
        name: required({ kind: "name" }, "Unique among the archive destinations of this data store."),
        to: required(
          variant({
            folder: object({
              region: required(
                { kind: "reference", to: "Region" },
                "Region whose host has the directory. It must have a member of this data store.",
              ),
              host: hostField,
              path: required(
                path("archive"),
                "Directory on that host, such as a network mount. Each data store has a subdirectory with its name.",
              ),
            }),
            s3: object({
              bucket: required(
                text(
                  "^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$",
                  "the name of a bucket alone (a path in it is the `prefix`)",
                  "acme-archive",
                ),
                "Bucket of an S3-compatible object store. Any running region with a member can write to it.",
              ),
              jurisdiction: required(
                { kind: "name" },
                "Jurisdiction in which the bucket legally is, such as `eu`. `sovereignty` applies to it as it does to members.",
              ),
              region: byDefault(
                text("^[a-z0-9-]+$", "the name of a region", "eu-central-1"),
                "us-east-1",
                "Region of the store for which requests are signed.",
              ),
              endpoint: optional(
                url("https://s3.example.com"),
                "URL of the object store. Absent: Amazon's address for `region`.",
              ),
              addressing: optional(
                choice("path", "virtual-hosted"),
                "`path`: requests go to `ENDPOINT/BUCKET`. `virtual-hosted`: to `BUCKET.ENDPOINT`, which some stores require. Absent: `path`.",
              ),
              prefix,
              credentialsFile: optional(
                path("secrets/archive-s3"),
                "File on the agents' hosts with `aws_access_key_id` and `aws_secret_access_key`, as `~/.aws/credentials` has them. Absent: the default credential chain of the AWS SDK, which includes web identity, container and instance roles.",
              ),
            }),
            azure,
          }),
          "Location of the archive destination.",
        ),
      }),
      1,
    ),
    "Archive destinations. Each holds a complete archive.",
  ),
  backupHour: byDefault(
    { kind: "integer", min: 0, max: 23, example: 2 },
    "2",
    "Hour of the day, UTC, in which a base backup is taken. Where there is none yet, one is taken at once.",
  ),
  backupEvery: optional(
    duration("7d", 3_600_000),
    "Interval between base backups, counted from `backupHour`: `6h` takes four a day, and `7d` one each Sunday. Absent: the topology's `backupSchedule` decides.",
  ),
  fullBackupEvery: optional(
    duration("7d", 7_200_000),
    "Interval between full base backups, counted like `backupEvery`, which then defaults to a day. The backups in between are [incremental](../guide/backups.md#incremental-backups), which needs PostgreSQL 17.13, 18.8, 19.1 or later. Absent: every base backup is full.",
  ),
  keep: byDefault(
    duration("14d", 3_600_000),
    "14d",
    "How far back the data can be restored. What is not needed for that is removed.",
  ),
  keepMonthly: optional(
    { kind: "integer", min: 1, max: 240, example: 12 },
    "For how many past calendar months the first base backup is kept beyond `keep`. Each can be restored to the time at which it ended.",
  ),
  proveEvery: byDefault(
    duration("7d", 3_600_000),
    "7d",
    "How often a test restore runs from each destination, to a random point in time.",
  ),
  proveFolder: optional(
    path("/srv/restore-tests"),
    "Existing directory for test restores on each host of a member, with space for one copy of the data. Absent: beside the member's data directory.",
  ),
  restoreWithin: optional(
    duration("30m", 60_000),
    "How long a restore may take. A new base backup is taken before the WAL to replay exceeds that time. If a restore would still take longer, an alert is raised.",
  ),
  keyFile: optional(
    path("secrets/archive.key"),
    "File with age keys, one a line, on each host of a member. Objects are encrypted to its first secret key and to each public key (`age1...`); further secret keys only decrypt. Nothing can be restored without a secret key. Absent: objects are not encrypted.",
  ),
});

export function assembleArchive(
  spec: ValueOf<typeof archiveKind>,
  baseDir: string,
  isAdaptive: boolean,
): ArchivePolicy {
  return {
    backupHour: spec.backupHour,
    ...(spec.backupEvery !== null && { backupEveryMs: spec.backupEvery }),
    ...(spec.fullBackupEvery !== null && { fullBackupEveryMs: spec.fullBackupEvery }),
    ...((spec.backupEvery ?? spec.fullBackupEvery) === null &&
      isAdaptive && { backupEveryMs: 7 * 86_400_000, isAdaptive }),
    keepMs: spec.keep,
    ...(spec.keepMonthly !== null && { keepMonths: spec.keepMonthly }),
    proveEveryMs: spec.proveEvery,
    ...(spec.proveFolder !== null && { proveFolder: absolutePath(baseDir, spec.proveFolder) }),
    ...(spec.restoreWithin !== null && { restoreWithinMs: spec.restoreWithin }),
    ...(spec.keyFile !== null && { keyFile: absolutePath(baseDir, spec.keyFile) }),
    places: spec.places.map(({ name, to }) => {
      if (to.kind === "folder")
        return {
          name,
          to: { kind: to.kind, ...assemblePlacement(to), path: absolutePath(baseDir, to.path) },
        };
      if (to.kind === "azure") {
        const { endpoint, clientId, credentialsFile, ...container } = to;
        return {
          name,
          to: {
            ...container,
            endpoint: endpoint ?? `https://${container.account}.blob.core.windows.net`,
            ...(clientId !== null && { clientId }),
            ...(credentialsFile !== null && { credentialsFile: absolutePath(baseDir, credentialsFile) }),
          },
        };
      }
      const { endpoint, addressing, credentialsFile, ...bucket } = to;
      return {
        name,
        to: {
          ...bucket,
          endpoint: endpoint ?? `https://s3.${bucket.region}.amazonaws.com`,
          ...(addressing !== null && { addressing }),
          ...(credentialsFile !== null && { credentialsFile: absolutePath(baseDir, credentialsFile) }),
        },
      };
    }),
  };
}
