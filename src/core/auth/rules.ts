/**
 * Who may do what: one table of acts, and the judgement of one request.
 *
 * - PEOPLE-1. Every act has a rule in the table, and every route names its rules. An act without a rule is refused.
 * - PEOPLE-2. An act that may lose data, or that changes who is trusted, needs a second person with the role `approver` or `admin`. The
 *     regions' shared token and an emergency access need none.
 * - PEOPLE-3. A person with limits can act only on services and regions that the request names and that lie within the limits. Reading is
 *     not limited, and neither are acts that move nothing, such as to look after an alarm. A plan is limited by each of its steps.
 * - PEOPLE-4. When the shared token is for processes, people can use it only to read and to open an emergency access.
 */
import type {
  Actor,
  Grant,
  Proposal,
  Role,
  Subject,
  UsersChange,
  UsersRecord,
} from "../model/access/users.ts";
import type { Topology } from "../model/topology.ts";

export interface Rule {
  readonly means: string;
  readonly roles: readonly Role[];
  /** PEOPLE-2 */
  readonly needsSecond?: true;
  /** It changes nothing: PEOPLE-3 does not limit it, and the audit has no entry of it. */
  readonly reads?: true;
  /** People only tell each other something: PEOPLE-3 does not limit it. */
  readonly movesNothing?: true;
  /** With the regions' shared token also when that is for processes alone. */
  readonly processes?: true;
}

const everyone = ["viewer", "operator", "approver", "admin"] as const;
const operators = ["operator", "admin"] as const;
const approvers = ["approver", "admin"] as const;

/** PEOPLE-1 */
export const rules = {
  see: {
    means: "read status, incidents, sessions, routers, users and the audit log",
    roles: everyone,
    reads: true,
    processes: true,
  },
  switchover: { means: "switch the primary of a data store to another region", roles: operators },
  failback: { means: "move the primary of a data store back to its home region", roles: operators },
  restart: { means: "restart the members of a data store", roles: operators },
  reseed: { means: "rebuild a standby", roles: operators },
  degrade: { means: "switch features of a service off and on", roles: operators },
  drain: { means: "drain and undrain a region, also for maintenance", roles: operators },
  "inject-fault": { means: "start a live drill on this installation", roles: operators },
  "stop-drill": { means: "stop a live drill", roles: ["operator", "approver", "admin"], movesNothing: true },
  "run-plan": { means: "start a plan, and respond to its steps", roles: operators },
  "approve-step": { means: "approve a step of a plan that another user has started", roles: approvers },
  review: {
    means: "add notes and actions to a review, file drills, and sign evidence",
    roles: ["operator", "approver", "admin"],
    movesNothing: true,
  },
  acknowledge: {
    means: "acknowledge an alert, and test notifications",
    roles: ["operator", "approver", "admin"],
    movesNothing: true,
  },
  apply: { means: "roll out a new topology to all regions", roles: ["admin"] },
  "try-apply": {
    means: "check each host against the requirements of a new topology",
    roles: operators,
    reads: true,
    processes: true,
  },
  "end-apply": { means: "confirm a topology that is being rolled out, or roll it back", roles: operators },
  approve: { means: "let agents fail over when their mode requires approval", roles: approvers },
  "allow-data-loss": {
    means: "fail over although acknowledged writes may be lost",
    roles: operators,
    needsSecond: true,
  },
  restore: {
    means: "restore a data store in place to an earlier point in time",
    roles: operators,
    needsSecond: true,
  },
  "try-upgrade": {
    means: "check, rehearse or cancel a major upgrade of PostgreSQL",
    roles: operators,
    movesNothing: true,
  },
  "upgrade-postgres": {
    means: "upgrade PostgreSQL to a later major version, or drop the old data",
    roles: operators,
  },
  "roll-back-upgrade": {
    means: "return to the data from before a major upgrade",
    roles: operators,
    needsSecond: true,
  },
  confirm: { means: "confirm as the second user", roles: approvers },
  "see-secrets": {
    means: "read ages and digests of secrets",
    roles: operators,
    reads: true,
    processes: true,
  },
  "rotate-passwords": { means: "change passwords of databases", roles: ["admin"] },
  "manage-people": { means: "add viewers, remove users, revoke tokens, close sessions", roles: ["admin"] },
  "change-trust": {
    means:
      "add users who may act, give them tokens, change the identity provider, the shared token or the signing key",
    roles: ["admin"],
    needsSecond: true,
  },
  "break-glass": {
    means: "get emergency access with the shared token of a host",
    roles: [],
    processes: true,
  },
  process: { means: "call the routes that agents use among themselves", roles: [], processes: true },
} as const satisfies Readonly<Record<string, Rule>>;

export type Action = keyof typeof rules;

export type Authorization =
  | { readonly kind: "allowed" }
  | { readonly kind: "needs-second"; readonly because: string }
  | { readonly kind: "refused"; readonly because: string };

/** `act`: what a route names. `services`: of the topology. */
export function authorizeAction(
  actor: Actor,
  act: Action,
  on: Subject,
  sharedToken: UsersRecord["sharedToken"],
  services: readonly Pick<Topology["services"][number], "name" | "dataStores">[],
): Authorization {
  const rule: Rule = rules[act];
  const refuse = (because: string): Authorization => ({
    kind: "refused",
    because: `rule "${act}" (${rule.means}): ${because}`,
  });
  if (actor.how === "shared-token") {
    if (rule.processes || sharedToken === "admin") return { kind: "allowed" };
    return refuse(
      `the regions' shared token is for processes; log in with "holdfast auth login", or in an emergency run "holdfast auth break-glass --reason REASON" (PEOPLE-4)`,
    );
  }
  const { role } = actor.grant;
  if (!rule.roles.includes(role)) {
    const needed =
      rule.roles.length === 0
        ? "only the shared token of a host may do this"
        : `needs ${rule.roles.join(" or ")}`;
    return refuse(`${needed}, and ${actor.name} is ${role}`);
  }
  const isFree = rule.reads || rule.movesNothing || act === "confirm";
  const outside = isFree ? "" : whyOutside(actor.grant, on, services);
  if (outside !== "") return refuse(`${actor.name} ${outside} (PEOPLE-3)`);
  if (!rule.needsSecond || actor.how === "break-glass" || actor.confirmedBy !== undefined)
    return { kind: "allowed" };
  return { kind: "needs-second", because: `rule "${act}" (${rule.means}) needs two users (PEOPLE-2)` };
}

/** PEOPLE-3. Empty: it lies within the limits. */
function whyOutside(
  { services: mine, regions }: Grant,
  { service, dataStore, region }: Subject,
  services: readonly Pick<Topology["services"][number], "name" | "dataStores">[],
): string {
  if (regions.length > 0 && region === undefined)
    return `is limited to ${regions.join(", ")}, and this action names no region`;
  if (regions.length > 0 && !regions.includes(region as string))
    return `is limited to ${regions.join(", ")}, and this action concerns ${region}`;
  if (mine.length === 0) return "";
  const concerned =
    dataStore === undefined
      ? service === undefined
        ? []
        : [service]
      : services.filter(({ dataStores }) => dataStores.includes(dataStore)).map(({ name }) => name);
  if (concerned.length === 0) return `is limited to ${mine.join(", ")}, and this action names no service`;
  const others = concerned.filter((name) => !mine.includes(name));
  return others.length === 0
    ? ""
    : `is limited to ${mine.join(", ")}, and this action concerns ${others.join(", ")}`;
}

/** PEOPLE-2. Empty: `actor` may be the second person. */
export function confirmationRefusal(
  actor: Actor,
  { by, on, needs }: Pick<Proposal, "by" | "on" | "needs">,
  { accounts }: Pick<UsersRecord, "accounts">,
  services: readonly Pick<Topology["services"][number], "name" | "dataStores">[],
): string {
  if (actor.how === "shared-token") return "the regions' shared token is not a user: log in";
  // The person who made its token could be both.
  if (accounts.some(({ name, kind }) => name === actor.name && kind === "service"))
    return `${actor.name} is a service account, not a user`;
  if (actor.name === by) return `${by} requested this action, so another user has to confirm it`;
  if (needs && !needs.includes(actor.grant.role))
    return `this action overrides a guardrail, which requires ${needs.join(" or ")}, and ${actor.name} is ${actor.grant.role}`;
  const outside = whyOutside(actor.grant, on, services);
  return outside === "" ? "" : `${actor.name} ${outside}`;
}

/**
 * Why `actor` may not give the approval of a plan that `starter` has begun; empty: they may. The regions' shared token and an emergency
 * access need nobody else.
 */
export function approvalRefusal(
  { name, how, grant }: Actor,
  starter: string,
  { accounts }: Pick<UsersRecord, "accounts">,
): string {
  if (how === "shared-token" || how === "break-glass") return "";
  const { means, roles }: Rule = rules["approve-step"];
  if (!roles.includes(grant.role))
    return `rule "approve-step" (${means}): needs ${roles.join(" or ")}, and ${name} is ${grant.role}`;
  if (accounts.some((one) => one.name === name && one.kind === "service"))
    return `${name} is a service account, not a user`;
  // Where a guardrail was lifted, the record names who confirmed it as well.
  return name === starter || starter.startsWith(`${name}, confirmed by `)
    ? `${name} has started the plan, so another user has to approve this step`
    : "";
}

/** Who could be the second person for `by`, from the accounts. */
export function confirmersFor(
  { accounts }: UsersRecord,
  by: string,
  may: readonly Role[] = rules.confirm.roles,
): readonly string[] {
  return accounts
    .filter((one) => one.kind === "person" && one.name !== by && may.includes(one.role))
    .map(({ name }) => name);
}

/** An admin alone may add only those who cannot act: else one person could be both (PEOPLE-2). */
export function actionOfChange({ accounts }: UsersRecord, change: UsersChange): Action {
  const isViewer = (name: string) => accounts.find((one) => one.name === name)?.role === "viewer";
  switch (change.act) {
    case "add":
      return change.role === "viewer" &&
        (accounts.every(({ name }) => name !== change.name) || isViewer(change.name))
        ? "manage-people"
        : "change-trust";
    case "new-token":
      return isViewer(change.name) ? "manage-people" : "change-trust";
    case "remove":
    case "revoke-token":
    case "sign-out":
      return "manage-people";
    case "provider":
    case "no-provider":
    case "shared-token":
      return "change-trust";
    default:
      return change satisfies never;
  }
}
