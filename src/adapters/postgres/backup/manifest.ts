/** Reads PostgreSQL's own list of the files in a base backup (backup manifest format, versions 1 and 2). */
import { createHash, type Hash } from "node:crypto";
import type { ChecksumAlgorithm, ListedFile } from "../../../core/model/database/backup.ts";
import { parseLsn } from "../../../core/model/database/lsn.ts";
import { crc32c } from "../replication/crc32c.ts";
import type { TimelineRange } from "../replication/local-timeline.ts";

export interface Manifest {
  readonly files: readonly ListedFile[];
  /** The WAL that the backup needs to become consistent, oldest first. */
  readonly wal: readonly TimelineRange[];
}

/** Throws a RangeError with the reason if the manifest was altered or truncated. */
export function readManifest(bytes: Buffer): Manifest {
  // The last line contains the SHA-256 of all lines before it.
  const checksumOffset = bytes.lastIndexOf('"Manifest-Checksum"');
  const bodyEnd = checksumOffset < 0 ? -1 : bytes.lastIndexOf("\n", checksumOffset) + 1;
  if (bodyEnd <= 0) throw new RangeError("it is incomplete: the checksum at its end is missing");
  const expectedChecksum = /^"Manifest-Checksum": "([0-9a-f]{64})"}\s*$/.exec(
    bytes.toString("latin1", bodyEnd),
  )?.[1];
  const actualChecksum = createHash("sha256").update(bytes.subarray(0, bodyEnd)).digest("hex");
  if (expectedChecksum !== actualChecksum)
    throw new RangeError("it has changed: its own checksum does not match");
  const json = JSON.parse(bytes.toString("utf8")) as ManifestJson;
  const version = json["PostgreSQL-Backup-Manifest-Version"];
  if (version !== 1 && version !== 2)
    throw new RangeError(`the manifest has version ${version}; only 1 and 2 are supported`);
  return {
    files: json.Files.map((file) => ({
      path: file.Path ?? Buffer.from(file["Encoded-Path"] ?? "", "hex").toString("utf8"),
      bytes: file.Size,
      algorithm: algorithmOf(file["Checksum-Algorithm"]),
      checksum: file.Checksum ?? "",
    })),
    wal: json["WAL-Ranges"].map((range) => ({
      timeline: range.Timeline,
      begin: parseLsn(range["Start-LSN"]),
      end: parseLsn(range["End-LSN"]),
    })),
  };
}

interface ManifestJson {
  readonly "PostgreSQL-Backup-Manifest-Version": number;
  readonly Files: readonly {
    readonly Path?: string;
    readonly "Encoded-Path"?: string;
    readonly Size: number;
    readonly "Checksum-Algorithm"?: string;
    readonly Checksum?: string;
  }[];
  readonly "WAL-Ranges": readonly {
    readonly Timeline: number;
    readonly "Start-LSN": string;
    readonly "End-LSN": string;
  }[];
}

const algorithms: readonly ChecksumAlgorithm[] = ["NONE", "CRC32C", "SHA224", "SHA256", "SHA384", "SHA512"];

function algorithmOf(name = "NONE"): ChecksumAlgorithm {
  const algorithm = algorithms.find((each) => each === name);
  if (algorithm === undefined) throw new RangeError(`it uses an unknown kind of checksum: ${name}`);
  return algorithm;
}

/** Computes the checksum of a file while it is read, in the notation of a manifest. */
export class FileChecksum {
  readonly #hash: Hash | null;
  readonly #algorithm: ChecksumAlgorithm;
  #crc = 0;

  constructor(algorithm: ChecksumAlgorithm) {
    this.#algorithm = algorithm;
    this.#hash = algorithm.startsWith("SHA") ? createHash(algorithm.toLowerCase()) : null;
  }

  update(bytes: Buffer): void {
    this.#hash?.update(bytes);
    if (this.#algorithm === "CRC32C") this.#crc = crc32c(bytes, this.#crc);
  }

  hex(): string {
    if (this.#algorithm === "NONE") return "";
    if (this.#hash) return this.#hash.digest("hex");
    // The bytes in memory order: little endian.
    const bytes = Buffer.alloc(4);
    bytes.writeUInt32LE(this.#crc);
    return bytes.toString("hex");
  }
}
