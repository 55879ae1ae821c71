/** Reads a scenario file: what to build, what to break, and what to expect. Returns all errors of an invalid file. */
import { parse } from "yaml";
import { z } from "zod";
import { parseDuration } from "../../core/config/decoding/units.ts";
import { isDiskFault } from "../net/disk.ts";

/** A duration such as `8s`, `500ms` or `2m`, converted to milliseconds. */
const span = z.string().transform((text, context) => {
  const ms = parseDuration(text);
  if (typeof ms === "number") return ms;
  context.addIssue({
    code: "custom",
    message: `a duration such as 500ms, 8s or 2m, not ${JSON.stringify(text)}`,
  });
  return z.NEVER;
});

/** A difference such as `+1h` or `-90s`, converted to milliseconds. */
const difference = z.string().transform((text, context) => {
  const ms = /^[+-]/.test(text) ? parseDuration(text.slice(1)) : null;
  if (typeof ms === "number" && ms > 0) return text.startsWith("-") ? -ms : ms;
  context.addIssue({
    code: "custom",
    message: `a difference such as +1h or -90s, not ${JSON.stringify(text)}`,
  });
  return z.NEVER;
});

/**
 * The place of a fault: a region by name, or by its role when the fault begins. `witness`: the region without
 * a member. `standby`, `other-standby`: the first and the second host with a standby. `remote-standby`: the
 * first outside the primary's region.
 */
const place = z
  .string()
  .regex(
    /^[a-z][a-z0-9-]*$/,
    "primary, standby, other-standby, remote-standby, witness, etcd-leader, or a region",
  );

/** A regular expression that ignores case. */
const pattern = z.string().superRefine((text, context) => {
  try {
    new RegExp(text);
  } catch (error) {
    context.addIssue({ code: "custom", message: (error as Error).message });
  }
});

const timing = {
  /** Counted from the beginning of the faults. */
  after: span.default(0),
  for: span,
};

const fault = z.discriminatedUnion("fault", [
  /** Drops all packets to and from the region, as if it were gone. */
  z.strictObject({ fault: z.literal("blackhole"), at: place, ...timing }),
  /** Drops packets to the region; those from it arrive. */
  z.strictObject({ fault: z.literal("cut-in"), at: place, ...timing }),
  /** Drops packets from the region; those to it arrive. */
  z.strictObject({ fault: z.literal("cut-out"), at: place, ...timing }),
  /** Separates two regions from each other; all other places reach both. */
  z.strictObject({ fault: z.literal("link"), at: place, to: place, ...timing }),
  /** Stops only replication: drops packets to PostgreSQL's port in the region. */
  z.strictObject({ fault: z.literal("replication-cut"), at: place, ...timing }),
  /** Drops the packets of other regions to the gate in the region. */
  z.strictObject({ fault: z.literal("gate-cut"), at: place, ...timing }),
  /** Drops all packets to and from the region for `down`, passes them for `up`, and repeats. */
  z.strictObject({
    fault: z.literal("flap"),
    at: place,
    down: span.default(2500),
    up: span.default(3500),
    ...timing,
  }),
  /** Drops this share of the packets to and from the region. */
  z.strictObject({ fault: z.literal("loss"), at: place, percent: z.number().gt(0).max(100), ...timing }),
  /** Separates the region from clients elsewhere, and not from other regions. */
  z.strictObject({ fault: z.literal("clients-cut"), at: place, ...timing }),
  /** The region's service fails every request, but passes its health check. */
  z.strictObject({ fault: z.literal("region-errors"), at: place, ...timing }),
  /** Pauses a process (SIGSTOP) and resumes it later. */
  z.strictObject({
    fault: z.literal("pause"),
    at: place,
    process: z.enum(["agent", "edge", "etcd", "fencer", "service", "postgres", "everything"]),
    ...timing,
  }),
  /** Kills a process, which is restarted as by systemd. */
  z.strictObject({
    fault: z.literal("process-kill"),
    at: place,
    process: z.enum(["agent", "edge", "etcd", "fencer", "service"]),
    ...timing,
  }),
  /** Fills the disk of the region's member completely. */
  z.strictObject({ fault: z.literal("disk-full"), at: place, ...timing }),
  /** Makes writes to the disk of the region's member wait. */
  z.strictObject({ fault: z.literal("disk-hang"), at: place, ...timing }),
  /** Makes operations on the disk of the region's member take up to `upTo`. */
  z.strictObject({ fault: z.literal("disk-slow"), at: place, upTo: span, ...timing }),
  /** Makes the disk of the region's member fail with I/O errors. Unsynced data is lost. */
  z.strictObject({ fault: z.literal("disk-fails"), at: place, ...timing }),
  /** Kills all processes of the region and drops their unsynced data. They start again at the end. */
  z.strictObject({ fault: z.literal("power-cut"), at: place, ...timing }),
  /** Sets the wall clocks of the region wrong by the same amount, except etcd's. */
  z.strictObject({ fault: z.literal("clock-wrong"), at: place, by: difference, ...timing }),
  /** Makes the lookup of host names fail in the region. The topology then uses host names instead of addresses. */
  z.strictObject({
    fault: z.literal("names-lost"),
    at: place,
    /** `empty`: a DNS server answers at once that the names have no addresses. */
    answers: z.enum(["nothing", "empty"]).default("nothing"),
    ...timing,
  }),
  /** Replaces the topology file by an invalid one, and restarts the region's agent with it. */
  z.strictObject({ fault: z.literal("topology-broken"), at: place, ...timing }),
  /** Kills all processes of the region. They start again at the end. */
  z.strictObject({ fault: z.literal("region-kill"), at: place, ...timing }),
  /** Kills PostgreSQL. Its agent keeps running. */
  z.strictObject({ fault: z.literal("primary-crash"), at: place, ...timing }),
  /** Kills PostgreSQL and deletes its data directory. Its agent keeps running. */
  z.strictObject({ fault: z.literal("member-wiped"), at: place, ...timing }),
  /** Damages a page of orders on the disk of the region's member and reads it. The damage lasts until the copy is rebuilt. */
  z.strictObject({ fault: z.literal("pages-damaged"), at: place, ...timing }),
  /** Kills all members of etcd. They start again at the end. */
  z.strictObject({ fault: z.literal("store-kill"), ...timing }),
  /** Moves the leadership of etcd to another member. */
  z.strictObject({ fault: z.literal("etcd-leader-moved"), ...timing }),
  /** Starts this number of other programs that use all of the machine's cores. */
  z.strictObject({ fault: z.literal("machine-busy"), programs: z.int().min(1).max(100), ...timing }),
  /**
   * Breaks nothing: sends an operator's request with the command of this name, and expects a response in
   * time.
   */
  z.strictObject({
    fault: z.literal("request"),
    kind: z.enum(["switchover", "failback", "reseed", "restart"]),
    /** The region in the request, or null if the command needs none. */
    to: place.nullable().default(null),
    /** `anyhow`: another fault may prevent it. */
    ends: z.enum(["succeeded", "refused", "anyhow"]),
    /** Regular expression that the response must match. */
    because: pattern.default(""),
    ...timing,
  }),
  /** Breaks nothing in the service: takes a backup, damages it, and runs the restore test, all within `for`. */
  z.strictObject({
    fault: z.literal("backup"),
    damage: z.enum(["none", "byte-flipped", "file-truncated", "wal-missing"]),
    /** A failed test must name the damaged file. */
    ends: z.enum(["passed", "failed"]),
    /** Regular expression that the readiness report must match afterwards. */
    because: pattern.default(""),
    ...timing,
  }),
]);

const scenario = z.strictObject({
  name: z.string().regex(/^[a-z0-9][a-z0-9-]{0,60}$/, "lower-case letters, digits and dashes"),
  about: z.string().min(20),
  topology: z
    .strictObject({
      profile: z.enum(["fitted", "fast", "balanced", "cautious"]).default("fast"),
      /** With `fitted`: the agents begin as if they had run for an hour in which they were at most this late. */
      delays: span.optional(),
      /** Whether the third region has no member and only votes. */
      witness: z.boolean().default(false),
      /** Whether each region keeps an archive in a directory. */
      archive: z.boolean().optional(),
      /** `zones`: `survive: zone`, with a second host in the first region. */
      replication: z.enum(["synchronous", "asynchronous", "zones"]).default("synchronous"),
      /** Not for synchronous replication. */
      rpo: span.default(1000),
    })
    .prefault({}),
  /** The quality of the links between any two places. By default the lab adds nothing. */
  links: z
    .strictObject({
      /** In each direction. */
      delay: span.default(0),
      /** Added to the delay, uniformly between 0 and this. */
      jitter: span.default(0),
      lossPercent: z.number().min(0).max(100).default(0),
      /** For each place and direction. Use 0 for no limit. */
      rateMbit: z.number().min(0).default(0),
    })
    .prefault({}),
  load: z
    .strictObject({
      /** The clients inside the regions add one and a half times as many. Three regions on two cores can carry little more. */
      ordersPerSecond: z.number().positive().default(20),
      readsPerSecond: z.number().min(0).default(20),
      /** How long clients wait for their first try. */
      attemptTimeoutMs: z.number().positive().max(10_000).exactOptional(),
    })
    .prefault({}),
  /** The region that leads etcd when the faults begin, or null for any region. */
  etcdLeader: place.nullable().default(null),
  faults: z.array(fault).min(1),
  expect: z.strictObject({
    promotion: z.enum(["required", "forbidden", "allowed"]),
    /** Highest number of new epochs during the run. */
    leaderChangesMax: z.number().int().min(0),
    /** Longest time without an acknowledged write for clients outside the regions. */
    writeGapMax: span,
    /** Latest acknowledgement by the old primary, counted from the fault, to any client, those in its own region included. */
    oldPrimaryAcksMax: span.nullable().default(null),
    /** Most failed requests of clients outside that were safe to retry. */
    safeFailedMax: z.number().int().min(0).default(0),
    /** Most lost orders that were acknowledged. Above 0 only with asynchronous replication. */
    lostMax: z.number().int().min(0).default(0),
    /** From the end of the last fault until all standbys stream again. */
    wholeWithin: span.default(60_000),
    /** Regular expression that the agents' status must match during the fault. */
    statusSays: pattern.nullable().default(null),
    /** Regular expression that a line in the log of some agent must match. */
    logSays: pattern.optional(),
  }),
});

export type Scenario = z.infer<typeof scenario>;
export type ScenarioFault = Scenario["faults"][number];

export type ReadScenario =
  | { readonly kind: "valid"; readonly scenario: Scenario }
  | { readonly kind: "invalid"; readonly problems: readonly string[] };

/** `name`: that of the file without directory and `.yaml`. The scenario must have the same name. */
export function readScenario(text: string, name: string): ReadScenario {
  let document: unknown;
  try {
    document = parse(text);
  } catch (error) {
    return { kind: "invalid", problems: [(error as Error).message] };
  }
  const read = scenario.safeParse(document);
  if (!read.success)
    return {
      kind: "invalid",
      problems: read.error.issues.map(({ path, message }) => `${path.join(".") || "the file"}: ${message}`),
    };
  const problems = whatContradicts(read.data);
  if (read.data.name !== name) problems.unshift(`name: ${read.data.name}, but the file is ${name}.yaml`);
  return problems.length === 0 ? { kind: "valid", scenario: read.data } : { kind: "invalid", problems };
}

function whatContradicts({ topology, faults, expect }: Scenario): string[] {
  const problems: string[] = [];
  const kinds = faults.map(({ fault }) => fault);
  // The lab's logs are on the region's disk too, so no process could start on a broken one.
  if (kinds.includes("power-cut") && kinds.some(isDiskFault))
    problems.push(
      "faults: power-cut cannot be combined with other disk faults, because it uses one disk for everything",
    );
  if (expect.promotion === "forbidden" && expect.leaderChangesMax !== 0)
    problems.push("expect.leaderChangesMax: must be 0 if no promotion is expected");
  if (expect.promotion === "required" && expect.leaderChangesMax === 0)
    problems.push("expect.leaderChangesMax: must be at least 1 if a promotion is expected");
  if (expect.lostMax > 0 && topology.replication === "synchronous")
    problems.push("expect.lostMax: must be 0 for synchronous data");
  return problems;
}
