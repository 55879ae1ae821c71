/** Derives a request's action and subject from its route and body. */

import { type Action, actionOfChange } from "../../core/auth/rules.ts";
import type { Subject, UsersChange, UsersRecord } from "../../core/model/access/users.ts";
import type { UpgradeBody } from "../../core/model/database/major-upgrade.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { DrillBody } from "../../core/model/review/drill.ts";
import { type FaultBody, faultText } from "../../core/model/review/fault.ts";
import { describeScope, type SilenceBody } from "../../core/model/review/silence.ts";
import type { TopologyBody } from "../../core/model/rollout.ts";
import type { RunBody, RunResponseBody } from "../../core/model/run.ts";
import { isHostScope, regionOfScope, type Scope } from "../../core/model/scope.ts";
import { type SecretsBody, stagedNames } from "../../core/model/secrets.ts";
import type { DrainBody, RequestBody } from "../../core/model/status.ts";
import { digest } from "../../host/digest.ts";
import type { RouteName } from "./routes.ts";

export interface RequestedAction {
  readonly act: Action;
  readonly on: Subject;
  /** The description for the audit log, such as `switchover` or `add on-call as operator`. */
  readonly did: string;
  /** The plan run that the request responds to. */
  readonly run?: string;
  /** Set if the request starts a maintenance plan. */
  readonly maintenance?: "begin" | "end";
}

/** The body fields that identify a request's subject. */
interface Body {
  readonly dataStore?: string | null;
  readonly toRegion?: string | null;
  readonly region?: string | null;
  readonly service?: string | null;
  readonly level?: number;
}

/** `needs` lists the route's actions, and `id` is the path parameter or "". `body` is already validated. */
export function actionOf(
  name: RouteName,
  needs: readonly Action[],
  id: string,
  body: unknown,
  users: UsersRecord,
): RequestedAction {
  const act = needs[0] as Action;
  const fields = (body ?? {}) as Body;
  const { dataStore, service, toRegion, region = toRegion } = fields;
  const on: Subject = {
    ...(dataStore && { dataStore }),
    ...(service && { service }),
    ...(region && { region }),
  };
  switch (name) {
    case "submit": {
      const request = body as RequestBody;
      return {
        act: request.acceptsStateLoss ? "allow-data-loss" : (request.kind as Action),
        on,
        did: describeRequest(request),
      };
    }
    case "level":
      return { act, on: { service: id }, did: `degrade to level ${fields.level}` };
    case "drain": {
      const { percent, maintenance } = body as DrainBody;
      const what = maintenance ? maintenanceText(id) : `drain ${percent} %`;
      return {
        act,
        on: { ...on, region: regionOfScope(id) },
        did: percent === 0 ? `end of ${maintenance ? what : "drain"}` : what,
      };
    }
    case "startRun": {
      const { plan, maintenance } = body as RunBody;
      const [first, scope] = plan.split(" ");
      const did = maintenance
        ? `${first === "return" ? "end of " : ""}${maintenanceText(scope ?? "")}`
        : `start the plan ${plan}`;
      const requested = { on: scope ? { region: regionOfScope(scope) } : {}, did };
      if (!maintenance) return { ...requested, act };
      return { ...requested, act: "drain", maintenance: first === "return" ? "end" : "begin" };
    }
    case "answerRun": {
      const { answer, step } = body as RunResponseBody;
      // Ids begin with the region that the run is about.
      const [scope, hash] = id.split(".");
      return {
        act: answer === "approve" ? "approve-step" : "run-plan",
        on: scope && hash ? { region: regionOfScope(scope) } : {},
        did: `${answer}${step ? ` ${step}` : ""} of the run ${id}`,
        run: id,
      };
    }
    case "cancelOperation":
      return { act, on, did: `cancel the operation ${id}` };
    case "silence": {
      const { forMs, ...scope } = body as SilenceBody;
      const did = forMs === 0 ? "end the silence of" : `silence, for ${describeSpan(forMs)},`;
      return { act, on, did: `${did} ${describeScope(scope)}` };
    }
    case "fileDrill":
      return { act, on, did: `file a drill of ${(body as DrillBody).failure}` };
    case "injectFault": {
      const { fault, region: faultRegion } = body as FaultBody;
      const subject =
        fault.kind === "primary-crash" ? { dataStore: fault.dataStore } : { service: fault.service };
      return { act, on: { ...subject, region: faultRegion }, did: `drill: ${faultText(body as FaultBody)}` };
    }
    case "upgradeMajor": {
      const { action, to } = body as UpgradeBody;
      const other = action === "roll-back" ? "roll-back-upgrade" : "try-upgrade";
      const did = `major upgrade: ${action}${to ? ` (PostgreSQL ${to})` : ""}`;
      return { act: action === "upgrade" || action === "drop-old" ? act : other, on, did };
    }
    case "signEvidence":
      return { act, on, did: `sign evidence ${digest((body as { readonly sums: string }).sums)}` };
    case "changeSecrets": {
      const { act: how, name: secret, certificates } = body as SecretsBody;
      if (how === "revoke") {
        const owners = certificates?.map(({ process }) => process).join(", ");
        return { act: "change-trust", on, did: `revoke the certificate of ${owners}` };
      }
      const isTrust = stagedNames.some((one) => one === secret);
      return { act: isTrust ? "change-trust" : "rotate-passwords", on, did: `${how} ${secret}` };
    }
    case "changeTopology": {
      const order = body as TopologyBody;
      if (order.act === "apply") return { act: "apply", on, did: "apply a topology" };
      if (order.act === "try") return { act: "try-apply", on, did: "try a topology" };
      return { act: "end-apply", on, did: `${order.act} topology ${order.number}` };
    }
    case "changePeople": {
      const change = body as UsersChange;
      return { act: actionOfChange(users, change), on, did: describeUsersChange(change) };
    }
    default:
      return { act, on, did: act };
  }
}

function describeRequest({ kind, restore, acceptsStateLoss }: RequestBody): string {
  if (!restore) return acceptsStateLoss ? `${kind}, even if following state is lost` : kind;
  const where = restore.branch === undefined ? "" : ` on the branch ${restore.branch}`;
  const action =
    restore.to === null
      ? "undo the last restore"
      : `restore to ${new Date(restore.to).toISOString()}${where}`;
  const version = restore.acceptsVersionChange ? ", with another major version of PostgreSQL" : "";
  return `${action}${version}${restore.acceptsSuspectBackup ? ", even from a suspect backup" : ""}`;
}

function describeUsersChange(change: UsersChange): string {
  switch (change.act) {
    case "add": {
      const { name, role, services, regions } = change;
      const limits = [...services, ...regions];
      return `add ${name} as ${role}${limits.length > 0 ? ` for ${limits.join(", ")}` : ""}`;
    }
    case "remove":
      return `remove ${change.name}`;
    case "new-token":
      return `new token for ${change.name}`;
    case "revoke-token":
      return `revoke token ${change.id}`;
    case "provider":
      return `identity provider ${change.issuer}`;
    case "no-provider":
      return "no identity provider";
    case "shared-token":
      return change.for === "admin" ? "shared token for users again" : "shared token for processes alone";
    case "sign-out":
      return "end all sessions";
    default:
      return change satisfies never;
  }
}

/** Permissions and guardrails know regions only, so the audit entry names the host here. */
function maintenanceText(scope: Scope): string {
  return isHostScope(scope) ? `maintenance of ${scope}` : "maintenance";
}
