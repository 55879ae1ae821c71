/**
 * What is wrong now, as one agent sees it: the list that the console shows, and that messages to people are made of.
 *
 * CONDITION-1. The same fault has the same key for as long as it lasts, whichever agent sees it.
 */
import { hostIn } from "../model/address.ts";
import { describeNames, describeSpan } from "../model/describe.ts";
import type { RegionName } from "../model/id.ts";
import { lifeOf } from "../model/life.ts";
import { howToSettle } from "../model/loss.ts";
import { isUnserved } from "../model/needed.ts";
import type { Urgency } from "../model/notice.ts";
import { lowFreePercent } from "../model/record.ts";
import { type Remark, remarksOf } from "../model/remark.ts";
import {
  type DataStoreView,
  healthProblemOf,
  isUnled,
  type MemberView,
  type StatusView,
} from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import { majorityOf } from "../model/voters.ts";

export interface Condition {
  /** Kind and subject: `writes-stopped/orders`. */
  readonly key: string;
  readonly urgency: Urgency;
  readonly text: string;
  /** What to do; empty: wait, or the text says it. */
  readonly advice: string;
  /** How long it can be left before customers, or those who watch over them, notice it. Absent: it gets no worse by itself. */
  readonly hurtsInMs?: SpanMs;
  /** The service or member in one region that it is about: the loss of that region explains it. Absent: it is about more. */
  readonly within?: { readonly region: RegionName; readonly subject: string };
}

export function conditionsOf(view: StatusView): readonly Condition[] {
  return [
    ...view.dataStores.flatMap((store) => [
      ...ofStore(store, view),
      ...store.members.flatMap((member) => ofMember(member, store, view)),
      ...ofWalCopy(store, view),
    ]),
    ...ofServices(view),
    ...ofJourneys(view),
    ...ofDependencies(view),
    ...ofArchives(view),
    ...ofRegions(view),
    ...ofControl(view),
    ...ofPeople(view),
    ...ofTrust(view),
  ].sort((a, b) => order[a.urgency] - order[b.urgency]);
}

const order: Readonly<Record<Urgency, number>> = { page: 0, look: 1, note: 2 };

export function isMoreUrgent(one: Pick<Condition, "urgency">, other: Pick<Condition, "urgency">): boolean {
  return order[one.urgency] < order[other.urgency];
}

function condition(key: string, urgency: Urgency, text: string, advice = ""): Condition {
  return { key, urgency, text, advice };
}

function within(region: RegionName, subject: string, found: Condition): Condition {
  return { ...found, within: { region, subject } };
}

/** What people have planned wakes nobody: the hosts of a region in maintenance may be off. */
function unlessPlanned({ regions }: StatusView, region: RegionName, urgency: Urgency): Urgency {
  const drains = regions.find(({ name }) => name === region)?.drains ?? [];
  return drains.some(({ maintenance }) => maintenance !== undefined) ? "note" : urgency;
}

/** A person has confirmed that it goes on without a copy for that time. */
function isPlannedAlone({ members }: DataStoreView, { regions }: StatusView): boolean {
  return regions.some(
    ({ name, drains = [] }) =>
      members.some(({ region }) => region === name) && drains.some(({ maintenance }) => maintenance?.alone),
  );
}

function ofStore(store: DataStoreView, view: StatusView): readonly Condition[] {
  const { isStoreLost, region } = view;
  const { name, primary, frozen, takeover, losses = [], early, passwords, phase, stalled } = store;
  const found: Condition[] = [];
  // Before the first lease there was never a primary to lose, and after "holdfast release" others run it.
  if (isUnled({ primary, phase }) && !isUnserved(store, view))
    found.push(
      condition(
        `writes-elsewhere/${name}`,
        "look",
        `${store.members[0]?.region} takes no writes to ${store.partOf}: its clients write in another region`,
      ),
    );
  else if (isUnled({ primary, phase }))
    found.push(
      condition(
        `writes-stopped/${name}`,
        "page",
        isStoreLost
          ? `the agent of ${region} does not know whether writes to ${name} are served: it has lost the control store`
          : `writes to ${name} are not served${hearsMajority(view) ? "" : `, as far as ${region} can tell`}${store.holding && `: ${store.holding}`}`,
      ),
    );
  if (frozen && primary !== null)
    found.push(
      condition(
        `writes-held/${name}`,
        "page",
        `writes to ${name} are held`,
        // Otherwise the lease was not renewed in time: it is in a moment, or another region takes over.
        store.durable.acknowledgements === 0 ? "bring back its standbys: they are too far behind" : "",
      ),
    );
  const isStuck = isMissingCopies(store, view);
  if (isStuck)
    found.push(
      condition(
        `writes-stalled/${name}`,
        "page",
        `writes to ${name} may wait: ${stalled}`,
        "bring back the agents and standbys that are missing",
      ),
    );
  if (takeover?.needs === "repair" && !isStuck && !isStoreLost) {
    const unprotected = condition(
      `unprotected/${name}`,
      isPlannedAlone(store, view) ? "note" : "page",
      `${name} is not protected: ${takeover.text}`,
      "bring back the agents and standbys that are missing",
    );
    const away = missingWith(store, view);
    found.push(away === undefined ? unprotected : within(away, name, unprotected));
  }
  for (const loss of losses)
    found.push(condition(`writes-lost/${loss.id}`, "look", loss.text, howToSettle(loss)));
  if (early) found.push(condition(`early-commits/${name}`, "look", `${name}: ${early}`));
  if (passwords) found.push(condition(`passwords/${name}`, "look", passwords));
  return found;
}

/** A silent region that brings back all that the data store lacks. */
function missingWith({ members, walCopy, primary }: DataStoreView, view: StatusView): RegionName | undefined {
  const copies = walCopy ? [...members, walCopy] : members;
  const isWhole = (copy: MemberView) =>
    copy.name === primary?.member ||
    (copy.streaming && remarksOf(copy).every(({ urgency }) => urgency !== "page"));
  if (!copies.every((copy) => isSilent(view, copy.region) || isWhole(copy))) return undefined;
  return view.regions.find(({ name }) => isSilent(view, name))?.name;
}

function ofMember(member: MemberView, { primary }: DataStoreView, view: StatusView): readonly Condition[] {
  const { name, region } = member;
  const found: Condition[] = [];
  for (const { key, urgency, text } of remarksOf(member))
    if (urgency !== null)
      found.push({
        ...condition(`${key}/${name}`, urgency, ...apart(name, { key, text })),
        ...(((key === "connections" && isFull(member)) || isPaused(key, text)) && { hurtsInMs: 0 }),
      });
  const isCopy = member.role === "standby" || member.state === "hung";
  // Without a primary there is nothing to stream from, and another condition says so. A new one was a standby when its agent spoke last.
  if (isCopy && !member.streaming && primary !== null && primary.member !== name)
    found.push(
      within(
        region,
        name,
        condition(
          `not-streaming/${name}`,
          unlessPlanned(view, region, "look"),
          `${name} does not stream from the primary`,
          member.because,
        ),
      ),
    );
  return found;
}

/** Unlike a reader it holds the replay for ever, and unlike a delay it has no bound. */
function isPaused(key: string, text: string): boolean {
  return key === "replay-held" && text.includes("manual pause");
}

/** What is wrong, which is the title of an alarm, and what to do about it. */
function apart(name: string, { key, text }: Pick<Remark, "key" | "text">): readonly [string, string] {
  const [wrong = text, ...remedy] = text.split(/; (?=to end it, |make room )/);
  // Whether a service reads from a standby on its own is not known here.
  return key === "replay-held"
    ? [
        `${name}: reads from it return old data: ${wrong}`,
        ["do not wait if a service reads from it", ...remedy].join("; "),
      ]
    : [`${name}: ${wrong}`, remedy.join("; ")];
}

/** While everything else runs, nothing shows that the next loss would leave one copy. */
function ofWalCopy({ name, walCopy, primary }: DataStoreView, view: StatusView): readonly Condition[] {
  if (!walCopy || primary === null) return [];
  const tell = (key: string, text: string, advice?: string) => {
    const found = condition(
      `${key}/${walCopy.name}`,
      unlessPlanned(view, walCopy.region, "look"),
      text,
      advice,
    );
    return [within(walCopy.region, walCopy.name, found)];
  };
  if (!walCopy.streaming)
    return tell(
      "not-streaming",
      `${walCopy.name} gets no WAL: if a member is lost now, ${name} goes on with one copy`,
      walCopy.because,
    );
  const { freePercent } = walCopy;
  if (freePercent === null || lowFreePercent <= freePercent) return [];
  return tell(
    "disk",
    `${walCopy.name} keeps only the newest WAL, with ${freePercent} % of its disk free: a member that is away cannot take the rest from there`,
    `free space on the disk of its folder, on the host of ${walCopy.region}`,
  );
}

/** A region that does not may be the one that is cut off, while the others go on. */
export function hearsMajority({ regions }: StatusView): boolean {
  const voters = regions.filter(({ hasAgent }) => hasAgent !== false);
  return voters.length === 0 || majorityOf(voters) <= voters.filter(({ agentAlive }) => agentAlive).length;
}

/** Others go on without the copies a moment later, or another region takes over. */
function isMissingCopies({ isStrict, stalled, members, durable }: DataStoreView, view: StatusView): boolean {
  return (
    isStrict === true &&
    stalled !== undefined &&
    members.some(
      ({ name, region, isFailing }) =>
        durable.standbys.includes(name) && (isSilent(view, region) || isFailing),
    )
  );
}

function isFull({
  role,
  connectionsTaken = 0,
  connectionsMax = Number.POSITIVE_INFINITY,
}: MemberView): boolean {
  return role === "primary" && connectionsMax <= connectionsTaken;
}

/** More regions are counted. */
const namedMax = 3;

function ofServices(view: StatusView): readonly Condition[] {
  return view.services.flatMap((service) => {
    const { name, isDown, down = [], level, levelName, order: ordered } = service;
    if (isDown)
      return [
        condition(
          `service-down/${name}`,
          "page",
          `${name} ${failsEverywhere(1)}`,
          down.length > 0 && down.every(({ region }) => isSilent(view, region))
            ? "bring back its regions: their agents are silent too"
            : `look at the service itself: ${healthProblemOf(service, view.region) ?? "its health path answers nowhere"}`,
        ),
      ];
    // Before the first table an agent does not know where requests go.
    if (view.routing !== null && (service.mode === "off" || service.targets.length === 0))
      return [
        condition(
          `service-down/${name}`,
          "page",
          `${name} is served nowhere: the routing table has no region for it`,
          "end a drain, or allow another region in the topology",
        ),
      ];
    const found = down
      .filter(({ region }) => !isOutOfSight(view, region))
      .map(({ region, seenBy, problem }) =>
        within(
          region,
          name,
          condition(
            `service-down/${name}/${region}`,
            unlessPlanned(view, region, "look"),
            `${name} is down in ${region}, reported by ${seenBy.length > namedMax ? `${seenBy.length} regions` : seenBy.join(", ")}`,
            problem === undefined ? "" : `look at the service there: ${problem}`,
          ),
        ),
      );
    if (level > 0)
      found.push(
        condition(
          `degraded/${name}`,
          "look",
          `${name} runs at level ${level} (${levelName})${ordered ? `, ordered by ${ordered.by}` : ""}`,
        ),
      );
    return found;
  });
}

/** Without the control store an agent cannot tell a region that has failed from its own link to it. */
export function isOutOfSight(view: StatusView, region: RegionName): boolean {
  return view.isStoreLost === true && region !== view.region && !isSilent(view, region);
}

/** Whether the failure of a service in a region is no longer listed, although nobody has found it well there. */
export function isCovered(view: StatusView, key: string): boolean {
  const [kind, service, region] = key.split("/");
  if (kind !== "service-down" || region === undefined) return false;
  return isOutOfSight(view, region) || view.services.some(({ name, isDown }) => isDown && name === service);
}

function isSilent({ regions }: StatusView, region: RegionName): boolean {
  return regions.some((one) => one.name === region && lifeOf(one) === "silent");
}

/** Of so many services. Requests may be answered all the same, which no health check shows. */
export function failsEverywhere(count: number): string {
  return `${count === 1 ? "fails its health check" : "fail their health checks"} in all regions`;
}

/** One failure may be a change of primary that is under way. */
const failuresMin = 2;

function ofJourneys({ journeys = [], region }: StatusView): readonly Condition[] {
  return journeys
    .filter(({ failed }) => failed >= failuresMin)
    .map(({ service, name, problem }) =>
      condition(
        `journey/${service}/${name}/${region}`,
        "look",
        `the journey ${name} of ${service} fails in ${region}: ${problem}`,
      ),
    );
}

const dayMs = 86_400_000;
/** Others may need some days to renew it. */
const certificateDays = 14;

function ofDependencies({ dependencies = [], region }: StatusView): readonly Condition[] {
  return dependencies.flatMap(({ service, name, failed, problem, at, certificateEndsAt }) => {
    if (failed >= failuresMin)
      return [
        condition(
          `dependency/${service}/${name}/${region}`,
          "look",
          `${service} depends on ${name}, which does not answer ${region}: ${problem}`,
        ),
      ];
    const days = certificateEndsAt === null ? certificateDays : Math.floor((certificateEndsAt - at) / dayMs);
    if (days >= certificateDays) return [];
    return [
      {
        ...condition(
          `certificate-ends/${service}/${name}`,
          "look",
          `${service} depends on ${name}, whose certificate ends in ${days === 1 ? "1 day" : `${days} days`}`,
        ),
        hurtsInMs: (certificateEndsAt ?? at) - at,
      },
    ];
  });
}

/** By then it is no pause of a network or a store. */
const archiveLateMs: SpanMs = 60_000;
/** Whoever declares an archive wants to lose no more. */
const archivePageMs: SpanMs = 900_000;

function ofArchives({ archives = [] }: StatusView): readonly Condition[] {
  return archives.flatMap((archive) => {
    const { dataStore, place, behindMs, problem, restoreMs, restoreWithinMs, proof, undone } = archive;
    const where = `the archive of ${dataStore} in ${place}`;
    const key = `archive/${dataStore}/${place}`;
    const found: Condition[] = [];
    if (problem !== "" && archiveLateMs < (behindMs ?? archivePageMs))
      found.push({
        ...condition(
          key,
          archivePageMs < (behindMs ?? 0) ? "page" : "look",
          `${where} stands still: ${problem}`,
        ),
        hurtsInMs: archivePageMs,
      });
    // Not for a trial restore, which a key that may only write rules out for good.
    if (undone?.kind === "back-up" && problem === "")
      found.push(condition(`${key}/backup`, "look", undone.text));
    if (proof && proof.problem !== "")
      found.push(
        condition(
          `${key}/proof`,
          "look",
          `${where} could not be restored on trial: ${proof.problem}`,
          `holdfast restore ${dataStore} --verify --from ${place}`,
        ),
      );
    if (restoreMs !== null && restoreWithinMs !== null && restoreWithinMs < restoreMs)
      found.push(
        condition(
          `${key}/time`,
          "look",
          `a restore from ${where} would take ${describeSpan(restoreMs)}, longer than the objective of ${describeSpan(restoreWithinMs)}`,
          "use a faster disk or place, or a longer restoreWithin",
        ),
      );
    return found;
  });
}

function ofRegions(view: StatusView): readonly Condition[] {
  const { regions, links = [], region: self } = view;
  const silent = regions.filter((one) => one.name !== self && lifeOf(one) === "silent");
  return [
    ...silent.map(({ name, agent }) =>
      condition(
        `region-silent/${name}`,
        unlessPlanned(view, name, "page"),
        `the agent of ${name} is silent`,
        adviceOnSilent(agent),
      ),
    ),
    ...regions.flatMap(({ name, awaits = {} }) =>
      Object.entries(awaits).map(([process, fields]) =>
        condition(`awaits-restart/${process}`, "note", tellAwaits(name, process, fields)),
      ),
    ),
    ...links
      .filter(({ isBad }) => isBad)
      .map(({ from, to, lostPercent }) =>
        condition(
          `link/${from}/${to}`,
          "look",
          `the link from ${from} to ${to} loses ${lostPercent} %`,
          adviceOnLink,
        ),
      ),
    ...unreachedOf(view)
      .filter(([a, b]) => {
        const between = links.filter(({ from, to }) => [a, b].sort().join() === [from, to].sort().join());
        const isWell = between.length > 0 && between.every(({ lostPercent }) => lostPercent < 50);
        return !isWell && !between.some(({ isBad }) => isBad);
      })
      .map(([a, b]) =>
        condition(
          `link/${a}/${b}`,
          "look",
          `${a} and ${b} have not reached each other lately, and both are heard elsewhere`,
          adviceOnLink,
        ),
      ),
  ];
}

const adviceOnLink = "look at the network between their hosts";

/** Pairs of regions of which one finds services of the other down that answer there. */
function unreachedOf(view: StatusView): readonly (readonly [RegionName, RegionName])[] {
  // Without the control store nobody knows who lives.
  const alive = view.isStoreLost ? [] : view.regions.filter((region) => lifeOf(region) === "heard");
  const pairs = alive.flatMap(({ name: from, sees }) =>
    view.services.flatMap(({ name }) =>
      alive
        .filter((to) => sees[`${name}/${to.name}`] === "down" && to.sees[`${name}/${to.name}`] === "up")
        .map((to) => [from, to.name].sort().join(" ")),
    ),
  );
  return [...new Set(pairs)].map((pair) => pair.split(" ") as [RegionName, RegionName]);
}

/** `agent`: URL of the agent. */
export function adviceOnSilent(agent = ""): string {
  const host = hostIn(agent);
  return `see whether its host${host && `, ${host},`} runs and reaches the other regions; there: systemctl status holdfast-agent`;
}

export function tellAwaits(region: RegionName, process: string, fields: readonly string[]): string {
  return `${process} takes its changed ${fields.join(", ")} at a restart: on the host of ${region} run "systemctl restart holdfast-edge"`;
}

/** What one person does, and the others should know. */
function ofPeople(view: StatusView): readonly Condition[] {
  const { breakGlass = [], proposals = [], runs = [], planTroubles = [] } = view;
  return [
    ...planTroubles.map(({ plan, step, because }) =>
      condition(
        `plan-would-fail/${plan}/${step}`,
        "look",
        `the step ${step} of the plan ${plan} would fail: ${because}`,
        `holdfast plan check ${plan}`,
      ),
    ),
    ...runs.flatMap(({ id, plan, now, asks: [first] }) =>
      first === undefined
        ? []
        : [
            condition(
              `plan-asks/${id}`,
              // Who leaves a region that answers sits before it.
              now === "unplanned" ? "page" : "look",
              `the plan ${plan} waits for a person: ${first}`,
              `holdfast plan runs ${id}`,
            ),
          ],
    ),
    ...breakGlass.map(({ id, by, why }) =>
      condition(`emergency-access/${id}`, "look", `${by} may do everything, alone: ${why}`),
    ),
    ...proposals.map(({ id, act, by, why }) =>
      condition(
        `second-person/${id}`,
        // A service stands still until somebody decides.
        act === "allow-data-loss" ? "page" : "look",
        `${by} waits for a second person: ${act}${why && `: ${why}`}`,
        `holdfast confirm ${id}`,
      ),
    ),
  ];
}

function ofTrust({ certificates = [], revocationLists = [] }: StatusView): readonly Condition[] {
  return [
    ...certificates
      .filter(({ hasEnded }) => hasEnded)
      .map(({ process }) => ({
        ...condition(
          `certificate-ended/${process}`,
          "look",
          `the certificate of ${process} has ended: the process lives, and is refused`,
          'see its log for what keeps it from the next one, and "holdfast trust"',
        ),
        // An edge gets no new routing table, and would send clients to a primary that has gone.
        hurtsInMs: 0,
      })),
    ...revocationLists.flatMap(({ authority, region, lateMs }) =>
      lateMs === undefined
        ? []
        : [
            {
              ...condition(
                `revocation-list/${authority}${region === undefined ? "" : `/${region}`}`,
                lateMs <= 0 ? "page" : "look",
                tellRevocationList(authority, lateMs, region),
                revocationListAdvice,
              ),
              hurtsInMs: lateMs,
            },
          ],
    ),
  ];
}

export function tellRevocationList(authority: string, lateMs: SpanMs, region?: RegionName): string {
  const where = region === undefined ? "" : ` on the host of ${region}`;
  return `the list of revoked certificates of "${authority}"${where} ${tellEnd(lateMs)}: ${lateMs <= 0 ? "no new connection between processes is accepted" : "after that no new connection between processes is accepted"}`;
}

export const revocationListAdvice = "put the authority's newest list into trust/revoked.pem on each host";

const tellEnd = (lateMs: SpanMs) => (lateMs <= 0 ? "has ended" : `ends in ${describeSpan(lateMs)}`);

function ofControl(view: StatusView): readonly Condition[] {
  const { isStoreLost, storeRefusal, unpublished, unsent = [], isMute, region } = view;
  const found: Condition[] = isMute
    ? [
        {
          ...condition(
            "messages-lost",
            "look",
            `the next fault wakes nobody: ${unsent.join("; ")}`,
            'repair one of them, and try it: "holdfast notify NAME"',
          ),
          hurtsInMs: 0,
        },
      ]
    : unsent.map((text, at) => condition(`unsent/${view.unsentTo?.[at] ?? text}`, "look", text));
  const others = view.regions.flatMap(({ name, hasAgent }) =>
    name === region || hasAgent === false ? [] : [name],
  );
  const hosts =
    others.length === 0 ? "" : `; if none answers, bring back the hosts of ${describeNames(others)}`;
  if (storeRefusal)
    found.push(
      condition(
        `control-store-silent/${region}`,
        "look",
        `the control store refuses the agent of ${region}: ${storeRefusal}`,
      ),
    );
  else if (isStoreLost)
    found.push(
      condition(
        `control-store-silent/${region}`,
        "look",
        `the control store does not answer the agent of ${region}`,
        `ask the agent of another region whether it is cut off too; if all are, start the members of the store${hosts}`,
      ),
    );
  // A member that is silent with its region is no trouble of its own.
  const lostHosts = view.regions.filter((one) => lifeOf(one) === "silent").map(({ agent }) => hostIn(agent));
  for (const url of isStoreLost ? [] : (view.silentStoreMembers ?? []))
    if (!lostHosts.includes(hostIn(url)))
      found.push(
        condition(
          `store-member-silent/${hostIn(url)}`,
          "look",
          `the member of the control store at ${url} does not answer`,
          'start it; if it has lost its data, "holdfast invite" replaces a member that "holdfast init" or "join" has made',
        ),
      );
  if (unpublished)
    found.push({
      ...condition("table-unpublished", "look", `the newest routing table is not published: ${unpublished}`),
      hurtsInMs: 0,
    });
  return found;
}
