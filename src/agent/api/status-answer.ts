/** What `/v1/status` answers: the whole system, as one agent sees it. */

import { z } from "zod";
import { accessAnswer } from "../../features/auth/routes.ts";
import { faultAnswer } from "../../features/drills/routes.ts";
import { dataRequirements, hostCheck } from "../../features/host-checks/record.ts";
import { millis, text, whole, word } from "../../runtime/routes.ts";
import { drainOrder, levelOrder, requestAnswer } from "./answers.ts";

const sights = z.record(text, word("up", "suspected", "down"));

const hostName = text.optional().describe("absent: the host with the name of the region");

const takeover = z.looseObject({
  region: text.nullable(),
  alternatives: z
    .array(text)
    .optional()
    .describe("regions that take over instead if their standby has more WAL"),
  member: text.optional(),
  lossMaxMs: millis.optional().describe("how much of the latest writes that member may lack"),
  needs: word("nothing", "approval", "repair"),
  text,
});

const member = z.looseObject({
  name: text,
  region: text,
  hostName,
  state: word("unknown", "absent", "stopped", "standby", "primary", "hung", "rejoining"),
  role: word("primary", "standby", "none"),
  lagBytes: z.number().nullable().describe("behind the primary; null: not known"),
  position: z.number(),
  epoch: whole,
  streaming: z.boolean(),
  sealed: z.boolean(),
  disk: text.optional().describe("that its disk is full, or nearly"),
  freePercent: whole.nullable(),
  connections: text.optional().describe("that all connections are taken, or nearly, and what to do"),
  syncMs: millis.optional().describe("average time of a sync on its WAL volume"),
  connectionsTaken: whole.optional(),
  connectionsMax: whole.optional().describe("for clients; superusers have some more"),
  remarks: z
    .array(
      z.looseObject({
        key: text,
        code: text.optional(),
        urgency: word("page", "look", "note").nullable(),
        text,
        isLostByChange: z
          .boolean()
          .optional()
          .describe("a switchover would lose what this diagnostic is about"),
      }),
    )
    .optional()
    .describe("all remarks about it, the most important first; some have a field of their own too"),
  shared: z
    .looseObject({
      behindMs: z.record(text, millis).describe("replication lag by source region"),
      lost: z.record(text, whole).describe("stored row versions that lost a conflict, by table"),
    })
    .optional()
    .describe("active-active replication"),
  slots: text.optional().describe("logical replication slots that no other member has, and what that means"),
  replayLagBytes: whole.optional().describe("received and not replayed yet; absent: nothing"),
  replayLagMs: millis.optional().describe("how long its replay has been behind what it received"),
  replayHeldBy: text.optional().describe("who or what holds replay up"),
  adoption: text
    .optional()
    .describe("the cluster that it is to take over, which runs as before, and how far its copy is behind"),
  oldPrimary: text
    .optional()
    .describe("that a primary whose writes it has taken over accepts writes again, and what to do"),
  refused: text
    .optional()
    .describe("what was wanted of its PostgreSQL and is not so, such as a setting, and why"),
  because: text
    .optional()
    .describe("why it is neither primary nor streaming: what is done to it now, or how that failed"),
  isFailing: z.boolean().optional().describe("true: because tells of a failure"),
  pending: text
    .optional()
    .describe("settings of PostgreSQL that take effect when it restarts, and how to restart it"),
  damaged: text.optional().describe("that pages of its copy are damaged, and what to do"),
});

const dataStore = z.looseObject({
  name: text,
  partOf: text.optional().describe("the active-active data store of which this is one region's part"),
  epoch: whole,
  phase: word("none", "claimed", "committed", "vacant", "released"),
  primary: z.looseObject({ member: text, region: text, hostName }).nullable(),
  holder: text.nullable(),
  leaseLeftMs: millis.nullable(),
  fitted: z
    .looseObject({ leaseMs: millis, because: text })
    .optional()
    .describe("how long a lease lasts that fits the host of its holder, and why"),
  unledMs: millis.optional().describe("since the last word of a holder, while there is no primary"),
  stalled: text.optional().describe("why commits may wait although there is a primary"),
  commitWait: z
    .looseObject({ ms: millis, on: word("storage", "standbys", "server", "unknown") })
    .optional()
    .describe("how long commits have waited, and for what; absent while they complete"),
  isPausePlanned: z.literal(true).optional().describe("a major upgrade holds clients, within its time limit"),
  isStrict: z.boolean().optional().describe("commits rather wait than go on without copies"),
  frozen: z.boolean(),
  durable: z.looseObject({ acknowledgements: whole, standbys: z.array(text) }),
  members: z.array(member),
  walCopy: member
    .optional()
    .describe("keeps the newest WAL in a region without a member, and never becomes primary"),
  takeover: takeover
    .optional()
    .describe("what happens if the region of the primary fails now; absent: there is no primary"),
  survival: z
    .array(
      takeover.extend({ scope: word("host", "zone", "region"), name: text, downtimeMs: millis.nullable() }),
    )
    .optional()
    .describe(
      "what the loss of the host, zone and region of the primary would cost; absent: each region has one member",
    ),
  losses: z
    .array(
      z.looseObject({
        id: text,
        ...{ member: text, region: text, epoch: whole },
        transactions: whole
          .optional()
          .describe("absent, with the next four: the member has not come back yet"),
        from: text.optional().describe("commit of the first, ISO 8601"),
        to: text.optional().describe("commit of the last"),
        tables: z.array(text).optional().describe("ten at most"),
        folder: text.optional().describe("where they are kept, on the host of the member"),
        rows: z.array(text).optional().describe("SQL files in it that enter the rows again, one a database"),
        early: z.boolean().optional().describe("some commits were configured to wait for no standby"),
        text: text.describe("all of it in a sentence"),
      }),
    )
    .optional()
    .describe("writes that a failover has lost, and that are not settled yet"),
  early: text
    .optional()
    .describe("whose commits wait for no standby although all should, and what lets them wait"),
  passwords: text.optional().describe("that agents were given different passwords, and what that means"),
  holding: text.describe("why nothing is done where one would expect it; empty: nothing needs to be done"),
  asks: z
    .looseObject({
      kind: word("approval", "loss"),
      awaits: z.array(text).describe("regions that hold all writes too: once they are back, nothing is lost"),
    })
    .optional()
    .describe("operator actions available while there is no primary"),
});

const region = z.looseObject({
  name: text,
  agent: text.optional().describe("URL of its agent; absent: it has none"),
  state: word("active", "standby", "draining", "drained", "forbidden", "fenced", "unknown"),
  hasAgent: z.boolean().optional().describe("false: the region serves without an agent, and has no vote"),
  agentAlive: z.boolean(),
  isWitness: z.boolean().optional().describe("it serves nothing, and only votes"),
  isHidden: z.boolean().optional().describe("it was heard until the control store fell silent"),
  isGone: z
    .boolean()
    .optional()
    .describe("neither its record nor its beacons come any more; known before agentAlive is false"),
  isLate: z
    .boolean()
    .optional()
    .describe("its next word is overdue, so that what it said last may be over; known before isGone"),
  isJustBack: z.boolean().optional().describe("its agent has come back within the last half minute"),
  isAgeUnknown: z
    .boolean()
    .optional()
    .describe("only its last word was read, which may be older than beatMsAgo"),
  version: text.nullable().optional().describe("of its agent; null: never heard of"),
  beside: z.record(text, text).optional().describe("edges and fencers beside it -> version"),
  awaits: z
    .record(text, z.array(text))
    .optional()
    .describe("edges beside it -> changed fields of the topology that they read at their next start"),
  silentPlanes: z.array(text).optional().describe("edges and routers that do not answer its agent"),
  beatMsAgo: millis.nullable(),
  sees: sights.describe("service/region -> what its agent sees"),
  drains: z
    .array(
      drainOrder.extend({
        service: text.nullable().describe("null: all services of the region"),
        isOfHost: z.boolean().optional().describe("the maintenance of a single host"),
        staying: z.array(text).describe("services that are served there all the same: no other region can"),
        isPaused: z
          .boolean()
          .optional()
          .describe("the version that it tries gets no requests while a region is lost or drained"),
      }),
    )
    .optional()
    .describe("what an operator has drained there; absent: nothing"),
  needed: z
    .array(text)
    .optional()
    .describe("what would be missing if its hosts were switched off now, requests aside"),
});

const service = z.looseObject({
  name: text,
  mode: word("rw", "ro", "static", "off"),
  level: whole,
  levelName: text,
  levels: whole,
  order: levelOrder.nullable(),
  targets: z.array(text),
  placement: z
    .looseObject({
      regions: z.array(text),
      reason: word("faster", "configured", "observe", "read-replicas", "capacity", "no-target"),
      text,
    })
    .optional()
    .describe("the regions beside the primary that edges try first, or why there are none"),
  isDown: z.boolean().optional().describe("it answers in no region"),
  down: z
    .array(
      z.looseObject({
        region: text,
        seenBy: z.array(text),
        problem: text.optional().describe("what the last health check of this agent got"),
      }),
    )
    .optional()
    .describe("where it does not answer, and whose agents see that"),
  unled: z.array(text).optional().describe("its data stores of which this agent knows no primary"),
});

const todos = z.array(
  z.looseObject({
    ...{ key: text, text, advice: text.describe("what to do, and where; empty: the text says it") },
    urgency: word("page", "look", "note").optional(),
    effects: z
      .array(z.looseObject({ key: text, text, subject: text }))
      .optional()
      .describe("what follows from it"),
  }),
);

const clientResults = z.array(
  z.looseObject({
    service: text,
    region: text,
    responses: whole,
    failed: whole,
    meanMs: millis,
    overMs: millis.optional().describe("the time that the numbers cover; absent: 10 s"),
  }),
);

const traffic = z.looseObject({
  clients: clientResults.describe("what clients got at the edges of this region in the last 10 s"),
  succeededMsAgo: millis.nullable().describe("since one of them got a status below 500; null: over a minute"),
  failing: clientResults.describe("of all regions: services whose clients keep getting errors"),
  held: z
    .array(
      z.looseObject({ service: text, region: text, cause: text, brake: text, evidence: text, because: text }),
    )
    .describe("regions that serve users worse than another, and why their traffic stays"),
});

export const statusAnswer = z.looseObject({
  version: text.optional().describe("of the agent that says this"),
  topology: text,
  mode: word("observe", "advise", "approve", "auto"),
  profile: word("fitted", "fast", "balanced", "cautious"),
  region: text.describe("whose agent says this"),
  storeSeenMsAgo: millis.nullable(),
  isStoreLost: z
    .boolean()
    .optional()
    .describe("the control store is silent for longer than it should ever be"),
  storeRefusal: text
    .optional()
    .describe("with `isStoreLost`: why it refuses writes, such as that it is full"),
  silentStoreMembers: z
    .array(text)
    .optional()
    .describe("members of the control store that have not answered this agent for half a minute"),
  servedBy: text.describe("who serves, and what would happen if it died now"),
  dataStores: z.array(dataStore),
  hostName,
  regions: z.array(region.extend({ hosts: z.array(region.extend({ region: text, zone: text })).optional() })),
  services: z.array(service),
  routing: z
    .looseObject({
      generation: whole,
      epoch: whole,
      because: text,
      waitsFor: z.array(text).optional().describe("regions whose data planes do not have this table yet"),
      drains: z
        .record(text, whole)
        .optional()
        .describe("orders to drain that it follows: REGION or REGION/SERVICE -> number"),
    })
    .nullable(),
  alarm: z
    .looseObject({
      ...{ id: text, openedAt: millis, acknowledgedBy: text.nullable() },
      lapsedBy: text.optional().describe("who had acknowledged it before it got worse"),
      text: text.optional().describe("what it is about"),
      since: millis.optional().describe("when that began or, once it is past, when it ended"),
      isPast: z.boolean().optional().describe("nothing of it stands"),
    })
    .optional()
    .describe("the open alert"),
  journeys: z
    .array(
      z.looseObject({ service: text, name: text, at: millis, tookMs: millis, failed: whole, problem: text }),
    )
    .optional()
    .describe("the last scheduled run of each through the edge of this region"),
  traffic: traffic.optional(),
  dependencies: z
    .array(
      z.looseObject({
        service: text,
        name: text,
        url: text,
        at: millis,
        tookMs: millis,
        failed: whole,
        problem: text,
        certificateEndsAt: millis.nullable(),
      }),
    )
    .optional()
    .describe("the last look of this region at what services need of others"),
  unsent: z.array(text).optional().describe("notifiers that messages do not reach"),
  unsentTo: z.array(text).optional().describe("their names, in the same order"),
  isMute: z.boolean().optional().describe("these are all notifiers: the next failure will page no operator"),
  archives: z
    .array(
      z.looseObject({
        dataStore: text,
        place: text,
        by: text.describe("region whose agent writes there; empty: none does"),
        from: millis.nullable().describe("since when the data can be restored, since 1970; null: never yet"),
        earlier: z
          .array(z.looseObject({ from: millis, until: millis }))
          .optional()
          .describe("what can also be restored, from before a major upgrade"),
        completeAt: millis.nullable().describe("up to when everything is there, since 1970"),
        behindMs: millis.nullable().describe("what a loss of all members would lose now"),
        problem: text.describe("why it stands still, and what follows"),
        undone: z
          .looseObject({ kind: word("back-up", "prove"), text })
          .optional()
          .describe("why the last base backup or trial restore could not be made"),
        isPlaceFault: z.literal(true).optional().describe("the folder or bucket is the cause of `problem`"),
        keyless: text.optional().describe("which part of the archive no listed key opens, and the fix"),
        note: text.optional().describe("a remark about the destination itself"),
        restoreMs: millis.nullable().describe("what a restore of everything would take now"),
        rates: z
          .looseObject({ copy: z.number(), replay: z.number() })
          .optional()
          .describe("bytes a second in the last trial restore: of the base backup, and of WAL"),
        restoreWithinMs: millis.nullable().describe("what it may take; null: any time"),
        proof: z
          .looseObject({ at: millis, problem: text })
          .nullable()
          .describe("the last trial restore, and what was wrong"),
      }),
    )
    .optional()
    .describe("each place of each archive"),
  links: z
    .array(
      z.looseObject({
        from: text,
        to: text,
        lostPercent: z.number().describe("of the last ten seconds"),
        roundTripMs: millis.nullable(),
        isBad: z.boolean().describe("it is the link, and neither of its regions"),
      }),
    )
    .optional()
    .describe("one way from region to region, as the listener measures it"),
  inForce: z
    .looseObject({
      source: word("applied", "file"),
      number: whole.describe("of the apply that this region's topology came with; 0: none"),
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
    .describe("of this agent and the processes beside it"),
  clientCertificates: z
    .array(z.looseObject({ edge: text, file: text, endsAt: z.number().describe("milliseconds since 1970") }))
    .optional()
    .describe("certificates that the edges of this region show to clients"),
  revocationLists: z
    .array(
      z.looseObject({
        authority: text,
        region: text.optional().describe("on whose host it is late; absent: on that of this agent"),
        endsAt: z.number().describe("milliseconds since 1970"),
        lateMs: millis.optional().describe("until its end, once the next one is due; negative: it has ended"),
      }),
    )
    .optional()
    .describe("lists of revoked certificates that this agent uses"),
  requirements: z
    .record(text, dataRequirements.loose())
    .optional()
    .describe("what the data of each data store needs of a host"),
  hostChecks: z.array(hostCheck.loose()).optional().describe("the last check of each host whose agent runs"),
  unpublished: text.optional().describe("why edges go by an older table than this agent has"),
  runs: z
    .array(z.looseObject({ id: text, plan: text, by: text, at: z.number(), now: text, asks: z.array(text) }))
    .optional()
    .describe("plans that are being carried out, and what they ask"),
  drill: faultAnswer
    .pick({ id: true, fault: true, region: true, by: true, why: true, at: true })
    .optional()
    .describe("the live drill that is running"),
  planTroubles: z
    .array(z.looseObject({ plan: text, step: text, because: text }))
    .optional()
    .describe("steps of plans that would fail, looked at once a day"),
  ...accessAnswer,
  saidAt: millis.optional().describe("when the agent says this, by its clock, since 1970"),
  account: z
    .looseObject({
      customers: z.looseObject({
        tone: word("good", "warn", "bad"),
        text,
        served: word("yes", "no", "unknown"),
        basis: word("requests", "health-checks")
          .optional()
          .describe("with yes: whether a request succeeded in this region in the last minute"),
      }),
      writes: z.array(text).optional().describe("who takes the writes, and who would"),
      you: word("act", "wait", "rest").describe(
        "whether an operator has to act now; rest: not before morning",
      ),
      now: todos,
      byItself: z.array(text),
      byMorning: todos,
      whenYouLike: todos.optional(),
      until: text.describe("what the loss of one more region would mean; empty: no more than a pause"),
    })
    .optional()
    .describe("what all of this means for the on-call operator"),
  requests: z.array(requestAnswer).describe("those that are not finished"),
});
