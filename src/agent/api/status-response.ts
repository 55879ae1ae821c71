/** The response of `/v1/status`: the whole system, as one agent sees it. */

import { z } from "zod";
import { silenceSchema } from "../../features/alerts/routes.ts";
import { accessResponse } from "../../features/auth/routes.ts";
import { faultResponse } from "../../features/drills/routes.ts";
import { dataRequirements, hostCheck } from "../../features/host-checks/record.ts";
import { operationSchema } from "../../features/operations/record.ts";
import { outcomesResponse } from "../../features/outcomes/routes.ts";
import { millis, openEnum, text, wholeNumber } from "../../runtime/routes.ts";
import { drainOrder, levelOrder, requestResponse } from "./responses.ts";

const observations = z.record(text, openEnum("up", "suspected", "down"));

const hostName = text.optional().describe("absent: the host with the name of the region");

const takeover = z.looseObject({
  region: text.nullable(),
  alternatives: z
    .array(text)
    .optional()
    .describe("regions that take over instead if their standby has more WAL"),
  member: text.optional(),
  replayMs: millis.optional().describe("how long the successor must replay WAL first"),
  missedRtoMs: millis.optional().describe("the RTO that the takeover would miss because of that replay"),
  lossMaxMs: millis.optional().describe("how much of the latest writes that member may lack"),
  needs: openEnum("nothing", "approval", "recovery", "repair"),
  text,
});

const member = z.looseObject({
  name: text,
  region: text,
  hostName,
  state: openEnum("unknown", "absent", "stopped", "standby", "primary", "hung", "rejoining"),
  role: openEnum("primary", "standby", "none"),
  lagBytes: z.number().nullable().describe("replication lag behind the primary; null: unknown"),
  position: z.number(),
  epoch: wholeNumber,
  streaming: z.boolean(),
  sealed: z.boolean(),
  disk: text.optional().describe("warning that the member's disk is full or nearly full"),
  freePercent: wholeNumber.nullable(),
  connections: text
    .optional()
    .describe("warning that all or nearly all connections are in use, with the fix"),
  syncMs: millis.optional().describe("average time of a sync on its WAL volume"),
  connectionsTaken: wholeNumber.optional(),
  connectionsMax: wholeNumber
    .optional()
    .describe("connection limit for clients, without the slots reserved for superusers"),
  remarks: z
    .array(
      z.looseObject({
        key: text,
        code: text.optional(),
        urgency: openEnum("page", "look", "note").nullable(),
        text,
        isLostByChange: z
          .boolean()
          .optional()
          .describe("the diagnostic concerns data that a switchover would lose"),
      }),
    )
    .optional()
    .describe("all diagnostics of the member, the most important first; some have a field of their own too"),
  shared: z
    .looseObject({
      behindMs: z.record(text, millis).describe("replication lag by source region"),
      lost: z.record(text, wholeNumber).describe("stored row versions that lost a conflict, by table"),
    })
    .optional()
    .describe("active-active replication"),
  slots: text.optional().describe("logical replication slots that no other member has, and what that means"),
  replayLagBytes: wholeNumber.optional().describe("WAL that was received but not yet replayed; absent: none"),
  replayLagMs: millis.optional().describe("how long its replay has been behind what it received"),
  timeToServeMs: millis
    .optional()
    .describe("how long it must replay before it can be promoted, if over a second"),
  replayHeldBy: text.optional().describe("the session or setting that blocks WAL replay"),
  adoption: text
    .optional()
    .describe("the external cluster that this member is adopting, and the replication lag behind it"),
  oldPrimary: text
    .optional()
    .describe("warning that the old primary of an adopted cluster accepts writes again, with the fix"),
  refused: text
    .optional()
    .describe("configuration that could not be applied to PostgreSQL, such as a setting, and the reason"),
  because: text
    .optional()
    .describe("why the member is neither primary nor streaming: the operation in progress, or its error"),
  isFailing: z.boolean().optional().describe("true: the field `because` describes a failure"),
  pending: text
    .optional()
    .describe("settings of PostgreSQL that take effect when it restarts, and how to restart it"),
  damaged: text.optional().describe("warning that the member has damaged pages, with the fix"),
});

const dataStore = z.looseObject({
  name: text,
  partOf: text.optional().describe("the active-active data store of which this is one region's part"),
  epoch: wholeNumber,
  phase: openEnum("none", "claimed", "committed", "vacant", "released"),
  primary: z.looseObject({ member: text, region: text, hostName }).nullable(),
  holder: text.nullable(),
  leaseLeftMs: millis.nullable(),
  fitted: z
    .looseObject({
      leaseMs: millis,
      because: text,
      shortDeadlineMs: millis
        .optional()
        .describe("the silence after which the gate holds, and a lossless failover may begin"),
    })
    .optional()
    .describe("the lease duration, adjusted for the delays measured on the primary's host, and the reason"),
  unledMs: millis.optional().describe("time since the last lease holder reported, while there is no primary"),
  stalled: text.optional().describe("why commits may wait although there is a primary"),
  commitWait: z
    .looseObject({ ms: millis, on: openEnum("storage", "standbys", "server", "unknown") })
    .optional()
    .describe("how long commits have waited, and for what; absent while they complete"),
  lastMove: z
    .looseObject({
      kind: openEnum("failover", "switchover", "restore"),
      from: text,
      to: text,
      at: millis,
      mayHaveLostWrites: z.boolean(),
    })
    .optional()
    .describe("how the current primary got its role"),
  isPausePlanned: z.literal(true).optional().describe("a major upgrade holds clients, within its time limit"),
  external: z
    .looseObject({
      rpoMs: millis,
      mayHaveLostWrites: z
        .boolean()
        .describe("the primary was promoted without proof that it had every write"),
      problems: z.array(
        z.looseObject({
          code: text,
          subject: text,
          severity: openEnum("error", "warning", "notice", "info"),
          text,
          advice: text,
        }),
      ),
    })
    .optional()
    .describe("Holdfast does not run this database: it has no lease, and its members have no position"),
  isRpoZero: z.literal(true).optional().describe("the topology allows no loss of acknowledged writes"),
  rpo: z
    .looseObject({
      state: openEnum("off", "held", "unknown"),
      lagMs: millis.optional(),
      lagBytes: z.number().optional(),
    })
    .optional()
    .describe("remote protection is off, or writes are held for the RPO; what the best remote standby lacks"),
  isStrict: z.boolean().optional().describe("commits block instead of continuing without their standbys"),
  frozen: z.boolean(),
  durable: z.looseObject({ acknowledgements: wholeNumber, standbys: z.array(text) }),
  members: z.array(member),
  walCopy: member
    .optional()
    .describe("keeps the newest WAL in a region without a member, and never becomes primary"),
  takeover: takeover
    .optional()
    .describe("what happens if the region of the primary fails now; absent: there is no primary"),
  survival: z
    .array(
      takeover.extend({
        scope: openEnum("host", "zone", "region"),
        name: text,
        downtimeMs: millis.nullable(),
      }),
    )
    .optional()
    .describe(
      "what the loss of the host, zone and region of the primary would cost; absent: each region has one member",
    ),
  losses: z
    .array(
      z.looseObject({
        id: text,
        member: text,
        region: text,
        epoch: wholeNumber,
        transactions: wholeNumber
          .optional()
          .describe("absent, like the next four fields, until the member has rejoined"),
        from: text.optional().describe("commit time of the first lost transaction, ISO 8601"),
        to: text.optional().describe("commit time of the last lost transaction"),
        tables: z.array(text).optional().describe("affected tables, at most ten"),
        folder: text.optional().describe("directory on the member's host where the lost writes are saved"),
        rows: z
          .array(text)
          .optional()
          .describe("SQL files in that directory that insert the rows again, one per database"),
        early: z.boolean().optional().describe("some commits were configured to wait for no standby"),
        text: text.describe("a one-sentence summary"),
      }),
    )
    .optional()
    .describe("writes that a failover has lost, and that are not settled yet"),
  early: text.optional().describe("roles or sessions that bypass synchronous replication, and the fix"),
  passwords: text
    .optional()
    .describe("warning that the agents have different passwords, and the consequence"),
  holding: text.describe("why the agent is not acting; empty: no action is needed"),
  asks: z
    .looseObject({
      kind: openEnum("approval", "loss"),
      awaits: z
        .array(text)
        .describe(
          "hosts whose return ends the wait. loss: they hold all writes too; approval: an operator may have recovered the service there",
        ),
    })
    .optional()
    .describe("operator actions available while there is no primary"),
});

const region = z.looseObject({
  name: text,
  agent: text.optional().describe("URL of its agent; absent: it has none"),
  state: openEnum("active", "standby", "draining", "drained", "forbidden", "fenced", "unknown"),
  hasAgent: z.boolean().optional().describe("false: the region serves without an agent, and has no vote"),
  votes: z.boolean().optional().describe("false: the region has agents, but no vote"),
  agentAlive: z.boolean(),
  isWitness: z.boolean().optional().describe("the region serves no requests, and only votes"),
  isHidden: z
    .boolean()
    .optional()
    .describe("the agent was reporting until the control store stopped responding"),
  isExcluded: z
    .boolean()
    .optional()
    .describe("the control store was recovered without this host, and it has not joined since"),
  isGone: z
    .boolean()
    .optional()
    .describe("the agent no longer updates its record or sends beacons; set before agentAlive becomes false"),
  isLate: z
    .boolean()
    .optional()
    .describe("the agent's next heartbeat is overdue, so its last report may be stale; set before isGone"),
  isJustBack: z.boolean().optional().describe("its agent has come back within the last half minute"),
  isAgeUnknown: z
    .boolean()
    .optional()
    .describe("only the agent's last stored report was read, which may be older than beatMsAgo"),
  version: text.nullable().optional().describe("version of the region's agent; null: it has never reported"),
  beside: z.record(text, text).optional().describe("the region's edges and fencers -> version"),
  awaits: z
    .record(text, z.array(text))
    .optional()
    .describe("the region's edges -> changed fields of the topology that they read at their next start"),
  silentPlanes: z.array(text).optional().describe("edges and routers that do not answer its agent"),
  beatMsAgo: millis.nullable(),
  sees: observations.describe("service/region -> health as seen by this region's agent"),
  drains: z
    .array(
      drainOrder.extend({
        service: text.nullable().describe("null: all services of the region"),
        isOfHost: z.boolean().optional().describe("the maintenance of a single host"),
        staying: z
          .array(text)
          .describe("services that the drained region still serves, because no other region can"),
        isPaused: z
          .boolean()
          .optional()
          .describe("the canary version gets no requests while a region is lost or drained"),
      }),
    )
    .optional()
    .describe("what an operator has drained in this region; absent: nothing"),
  needed: z
    .array(text)
    .optional()
    .describe("what would be lost, apart from request capacity, if the region's hosts were switched off now"),
});

const service = z.looseObject({
  name: text,
  mode: openEnum("rw", "ro", "static", "off"),
  level: wholeNumber,
  levelName: text,
  levels: wholeNumber,
  order: levelOrder.nullable(),
  targets: z.array(text),
  placement: z
    .looseObject({
      regions: z.array(text),
      reason: openEnum("faster", "configured", "observe", "read-replicas", "capacity", "no-target"),
      text,
    })
    .optional()
    .describe("the regions near the primary that edges try first, or why there are none"),
  isDown: z.boolean().optional().describe("the service responds in no region"),
  down: z
    .array(
      z.looseObject({
        region: text,
        seenBy: z.array(text),
        problem: text.optional().describe("the result of this agent's last health check"),
      }),
    )
    .optional()
    .describe("regions in which the service does not respond, and the agents that report it"),
  calls: z
    .array(z.looseObject({ service: text, isOptional: z.boolean().optional() }))
    .optional()
    .describe("the services that it calls; present if it calls another, or is called"),
  dataStores: z.array(text).optional().describe("its data stores"),
  isInternal: z.boolean().optional().describe("only the internal networks reach it"),
  canWait: z.boolean().optional().describe("its tier and RTO let an outage wait until morning"),
  unled: z.array(text).optional().describe("the service's data stores for which this agent knows no primary"),
});

const todos = z.array(
  z.looseObject({
    key: text,
    text,
    advice: text.describe("the recommended action; empty: it is part of the text"),
    urgency: openEnum("page", "look", "note").optional(),
    effects: z
      .array(z.looseObject({ key: text, text, subject: text }))
      .optional()
      .describe("conditions that result from this one"),
  }),
);

const clientResults = z.array(
  z.looseObject({
    service: text,
    region: text,
    responses: wholeNumber,
    failed: wholeNumber,
    meanMs: millis,
    overMs: millis.optional().describe("the time that the numbers cover; absent: 10 s"),
  }),
);

const traffic = z.looseObject({
  clients: clientResults.describe("responses of this region's edges in the last 10 s"),
  succeededMsAgo: millis
    .nullable()
    .describe("time since a client last got a status below 500; null: over a minute"),
  failing: clientResults.describe("services whose clients keep getting errors, in any region"),
  held: z
    .array(
      z.looseObject({ service: text, region: text, cause: text, brake: text, evidence: text, because: text }),
    )
    .describe("regions that serve users worse than another, and why their traffic has not been moved"),
  overloaded: z
    .array(
      z.looseObject({
        service: text,
        region: text,
        demand: z.number(),
        refused: z.number(),
        served: z.record(text, z.number()),
      }),
    )
    .optional()
    .describe("services whose edges refuse requests, in any region, with the requests per second there"),
});

export const statusResponse = z.looseObject({
  version: text.optional().describe("version of the responding agent"),
  topology: text,
  mode: openEnum("observe", "advise", "approve", "auto"),
  profile: openEnum("fitted", "fast", "balanced", "cautious"),
  region: text.describe("region of the responding agent"),
  storeSeenMsAgo: millis.nullable(),
  isStoreLost: z.boolean().optional().describe("the control store has not responded within its time limit"),
  storeRefusal: text
    .optional()
    .describe("with `isStoreLost`: why it refuses writes, such as that it is full"),
  spareStoreMembers: wholeNumber.optional().describe("how many more members the control store may lose"),
  silentStoreMembers: z
    .array(text)
    .optional()
    .describe("members of the control store that have not answered this agent for half a minute"),
  servedBy: text.describe("which member serves writes, and what would happen if it failed now"),
  dataStores: z.array(dataStore),
  hostName,
  regions: z.array(region.extend({ hosts: z.array(region.extend({ region: text, zone: text })).optional() })),
  services: z.array(service),
  storeGroups: z
    .array(
      z.looseObject({
        dataStores: z.array(text),
        roundTripMs: z.number().describe("the longest between their primaries; 0: negligible or unknown"),
        regions: z
          .array(text)
          .describe("the regions that could have all their primaries now, the best first"),
      }),
    )
    .optional()
    .describe("data stores that required calls connect"),
  routing: z
    .looseObject({
      generation: wholeNumber,
      epoch: wholeNumber,
      because: text,
      waitsFor: z.array(text).optional().describe("regions whose data planes do not have this table yet"),
      drains: z
        .record(text, wholeNumber)
        .optional()
        .describe("drain requests that the routing table includes: REGION or REGION/SERVICE -> number"),
    })
    .nullable(),
  alarm: z
    .looseObject({
      id: text,
      openedAt: millis,
      acknowledgedBy: text.nullable(),
      lapsedBy: text.optional().describe("the user who acknowledged the alert before it escalated"),
      text: text.optional().describe("the subject of the alert"),
      since: millis.optional().describe("when the condition began or, once it is resolved, when it ended"),
      isPast: z.boolean().optional().describe("all conditions of the alert have cleared"),
    })
    .optional()
    .describe("the open alert"),
  journeys: z
    .array(
      z.looseObject({
        service: text,
        name: text,
        at: millis,
        tookMs: millis,
        failed: wholeNumber,
        problem: text,
      }),
    )
    .optional()
    .describe("the last scheduled run of each synthetic check through the edge of this region"),
  traffic: traffic.optional(),
  outcomes: outcomesResponse.optional(),
  dependencies: z
    .array(
      z.looseObject({
        service: text,
        name: text,
        url: text,
        at: millis,
        tookMs: millis,
        failed: wholeNumber,
        problem: text,
        certificateEndsAt: millis.nullable(),
      }),
    )
    .optional()
    .describe("this region's last check of each external dependency"),
  unsent: z.array(text).optional().describe("notifiers to which delivery fails"),
  unsentTo: z.array(text).optional().describe("the names of those notifiers, in the same order"),
  silences: z.array(silenceSchema).optional().describe("the silences that have not ended"),
  isMute: z
    .boolean()
    .optional()
    .describe("delivery fails to every notifier: the next failure will page no operator"),
  archives: z
    .array(
      z.looseObject({
        dataStore: text,
        place: text,
        by: text.describe("region whose agent writes to this archive destination; empty: none"),
        branch: text.optional().describe("the branch that the data store serves, while it is being archived"),
        written: z
          .looseObject({ location: text, branch: text, position: z.number() })
          .optional()
          .describe("the directory or bucket, and the WAL position up to which it was written"),
        from: millis
          .nullable()
          .describe("earliest restorable time, as Unix time; null: nothing is restorable yet"),
        earlier: z
          .array(z.looseObject({ from: millis, until: millis }))
          .optional()
          .describe("the restorable time range from before a major upgrade"),
        completeAt: millis.nullable().describe("latest restorable time, as Unix time"),
        behindMs: millis
          .nullable()
          .describe("the span of writes that would be lost if all members failed now"),
        problem: text.describe("why archiving is stalled, and the consequence"),
        lastBackup: z
          .looseObject({
            name: text,
            takenAt: z.number(),
            endedAt: z.number(),
            bytes: z.number().optional(),
            base: z
              .looseObject({ name: text, bytes: z.number() })
              .optional()
              .describe("the full backup that this incremental one depends on"),
            whyFull: text.optional().describe("why it is full, although an incremental backup was due"),
            changed: z
              .looseObject({ since: z.number(), bytes: z.number() })
              .optional()
              .describe("how much of this full backup had changed since the one before"),
          })
          .optional()
          .describe("the newest base backup, with Unix times in milliseconds"),
        isBacklog: z
          .literal(true)
          .optional()
          .describe("the problem is a backlog of WAL that is still being archived"),
        unchecked: text.optional().describe("why the check for missing objects keeps failing"),
        undone: z
          .looseObject({
            kind: openEnum("back-up", "prove"),
            text,
            isPersistent: z
              .literal(true)
              .optional()
              .describe("a trial restore keeps failing to run, although the keys allow it"),
          })
          .optional()
          .describe("why the last base backup or trial restore could not be made"),
        isPlaceFault: z
          .literal(true)
          .optional()
          .describe("the directory or bucket is the cause of `problem`"),
        hasGap: z
          .literal(true)
          .optional()
          .describe("WAL is missing, and no base backup has been taken since"),
        damage: z
          .looseObject({
            text,
            ageMs: millis,
            isReplaced: z.boolean().describe("a new backup has been taken since"),
          })
          .optional()
          .describe(
            "damage that a verification, a trial restore or a restore has found; `from` allows for it",
          ),
        keyless: text.optional().describe("which part of the archive no listed key can decrypt, and the fix"),
        note: text.optional().describe("a diagnostic about the archive destination itself"),
        restoreMs: millis.nullable().describe("estimated duration of a full restore"),
        rates: z
          .looseObject({ copy: z.number(), replay: z.number() })
          .optional()
          .describe("bytes a second in the last trial restore: of the base backup, and of WAL"),
        restoreWithinMs: millis.nullable().describe("the objective for the restore duration; null: none"),
        proof: z
          .looseObject({ at: millis, problem: text })
          .nullable()
          .describe("the last trial restore, and any problem that it found"),
      }),
    )
    .optional()
    .describe("every destination of every archive"),
  links: z
    .array(
      z.looseObject({
        from: text,
        to: text,
        lostPercent: z.number().describe("measured over the last ten seconds"),
        roundTripMs: millis.nullable(),
        isBad: z.boolean().describe("the fault is in the link, and not in either region"),
      }),
    )
    .optional()
    .describe("each direction of a link between regions, as measured by the receiver"),
  inForce: z
    .looseObject({
      source: openEnum("applied", "file"),
      number: wholeNumber.describe("number of the rollout that delivered this region's topology; 0: none"),
      others: z.array(text).describe("regions that run another topology"),
      onItsWay: text.optional(),
    })
    .optional(),
  certificates: z
    .array(
      z.looseObject({
        process: text,
        endsAt: z.number().describe("milliseconds since 1970"),
        hasEnded: z.boolean().optional(),
      }),
    )
    .optional()
    .describe("certificates of this agent and the other processes on its host"),
  clientCertificates: z
    .array(z.looseObject({ edge: text, file: text, endsAt: z.number().describe("milliseconds since 1970") }))
    .optional()
    .describe("certificates that the edges of this region show to clients"),
  revocationLists: z
    .array(
      z.looseObject({
        authority: text,
        region: text
          .optional()
          .describe("region on whose host the revocation list is overdue; absent: this agent's host"),
        endsAt: z.number().describe("milliseconds since 1970"),
        lateMs: millis
          .optional()
          .describe("time until the list expires, once its successor is due; negative: it has expired"),
      }),
    )
    .optional()
    .describe("lists of revoked certificates that this agent uses"),
  requirements: z
    .record(text, dataRequirements.loose())
    .optional()
    .describe("the host requirements of each data store"),
  hostChecks: z.array(hostCheck.loose()).optional().describe("the last check of each host whose agent runs"),
  unpublished: text.optional().describe("why edges use an older routing table than this agent has"),
  operations: z.array(operationSchema).optional().describe("everything that is in progress, oldest first"),
  runs: z
    .array(z.looseObject({ id: text, plan: text, by: text, at: z.number(), now: text, asks: z.array(text) }))
    .optional()
    .describe("running plans, and the operator decisions that they wait for"),
  drill: faultResponse
    .pick({ id: true, fault: true, region: true, by: true, why: true, at: true })
    .optional()
    .describe("the live drill that is running"),
  planTroubles: z
    .array(z.looseObject({ plan: text, step: text, because: text }))
    .optional()
    .describe("steps of plans that would fail, checked once a day"),
  ...accessResponse,
  saidAt: millis.optional().describe("time of this status by the agent's clock, as Unix time"),
  account: z
    .looseObject({
      customers: z.looseObject({
        tone: openEnum("good", "warn", "bad"),
        text,
        served: openEnum("yes", "no", "unknown"),
        basis: openEnum("requests", "health-checks")
          .optional()
          .describe("with yes: whether a request succeeded in this region in the last minute"),
      }),
      writes: z.array(text).optional().describe("which member accepts writes, and which would take over"),
      you: openEnum("act", "wait", "rest").describe(
        "whether an operator has to act now; rest: not before morning",
      ),
      now: todos,
      byItself: z.array(text),
      byMorning: todos,
      whenYouLike: todos.optional(),
      until: text.describe("what the loss of one more region would mean; empty: no more than a pause"),
    })
    .optional()
    .describe("a summary for the on-call operator"),
  requests: z.array(requestResponse).describe("requests that are not finished"),
});
