/**
 * Implements the API's authentication handlers from the user directory, the audit log and the agent's state.
 */

import { parseAuditEntry } from "../../core/auth/chain.ts";
import { viewUsers } from "../../core/auth/directory.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { Clock } from "../../ports/clock.ts";
import { problem } from "../../runtime/problem.ts";
import type { Audit } from "./audit.ts";
import type { Access, AccessStatus, AuthHandlers } from "./handlers.ts";
import type { Users } from "./users.ts";

/** Shorter than the CLI's timeout of 3 s. */
const writeTimeoutMs = 2500;

export interface AccessParts {
  readonly region: string;
  readonly topology: Topology;
  readonly people: Users;
  readonly audit: Audit;
  readonly clock: Clock;
  readonly signingKey: () => { readonly publicKey: string; sign(text: string): string };
  /** Reads the OIDC client secret, if this host has one. */
  readonly clientSecret?: () => string | null;
  /** Returns null while the agent is starting. */
  readonly state: () => AgentState | null;
}

const errorCodes = {
  refused: "HOLDFAST_REQUEST_CONFLICT",
  failed: "HOLDFAST_REQUEST_UNAVAILABLE",
  unknown: "HOLDFAST_REQUEST_OUTCOME_UNKNOWN",
} as const;

export function createAccess(parts: AccessParts): Access & AuthHandlers {
  const { region, topology, people: users, audit, clock, state } = parts;
  return {
    identify: (token) => users.identify(token),
    lastLogoutAt: (name) => users.lastLogoutAt(name),
    get people() {
      return users.record;
    },
    get clientSecret() {
      return parts.clientSecret?.() ?? null;
    },
    services: topology.services,
    epochOf: (dataStore) => state()?.dataStores[dataStore]?.lease?.record.epoch ?? 0,
    note: (note) => audit.note(note),
    propose: (proposal) => users.propose(proposal, clock.timeout(writeTimeoutMs)),
    viewUsers: () => viewUsers(users.record, clock.wall()),
    async changeUsers(change, by) {
      const outcome = await users.change(change, by, clock.timeout(writeTimeoutMs));
      if (outcome.kind === "changed") return { number: outcome.record.number, token: outcome.token };
      return problem(errorCodes[outcome.kind], outcome.because);
    },
    login: async (tokens) => {
      const opened = await users.login(tokens);
      const { name, id, grant } = opened.session;
      const evidence = { session: id, role: grant.role };
      const rest = { on: "", outcome: "done", why: "", epoch: 0 } as const;
      await audit.note({ who: name, how: "session", act: "log in", evidence, ...rest });
      return opened;
    },
    async logout({ name, how }, sessionAt) {
      const because = await users.logout(name, sessionAt, clock.timeout(writeTimeoutMs));
      const outcome = because === "" ? "done" : "unknown";
      await audit.note({ who: name, how, act: "log out", on: "", outcome, why: "", epoch: 0, evidence: {} });
      if (because === "") return null;
      return problem("HOLDFAST_REQUEST_UNAVAILABLE", `${name} is logged out only at ${region}: ${because}`);
    },
    async breakGlass(by, why, forMs) {
      const note = { who: by, how: "shared-token", on: region, outcome: "done", why, epoch: 0 } as const;
      if (forMs === 0) {
        for (const { id } of audit.activeBreakGlass)
          await audit.note({
            ...note,
            id: `close-glass/${id}`,
            act: "close-glass",
            evidence: { access: id },
          });
        return null;
      }
      const opened = users.breakGlass(by, why, forMs);
      const { id, until } = opened.session;
      await audit.note({
        ...note,
        id: `break-glass/${id}`,
        act: "break-glass",
        evidence: { access: id, until },
      });
      return opened;
    },
    async takeProposal(id, checkProposal) {
      const taken = await users.takeProposal(id, checkProposal, clock.timeout(writeTimeoutMs));
      if (!("because" in taken)) return taken;
      const { kind, because } = taken;
      return problem(kind === "refused" ? "HOLDFAST_REQUEST_UNKNOWN" : errorCodes[kind], because);
    },
    async signEvidence(sums, { n, hash }) {
      const [line = ""] = await audit.read(n - 1, 1);
      if (parseAuditEntry(line)?.hash !== hash)
        return problem(
          "HOLDFAST_REQUEST_CONFLICT",
          `entry ${n} of the audit log of ${region} does not match`,
        );
      const { publicKey, sign } = parts.signingKey();
      return { publicKey, signature: sign(sums) };
    },
    audit: async (after, max) => ({
      region,
      end: audit.end,
      lines: await audit.read(after ?? Math.max(0, audit.end - max), max),
    }),
  };
}

/** Returns the open break-glass sessions and pending proposals, for the status and the event stream. */
export function accessStatusOf({
  people: users,
  audit,
  clock,
}: Pick<AccessParts, "people" | "audit" | "clock">): AccessStatus {
  const { proposals } = viewUsers(users.record, clock.wall());
  const { activeBreakGlass: breakGlass, closedGlass: closedBreakGlass } = audit;
  return {
    ...(breakGlass.length > 0 && { breakGlass }),
    ...(closedBreakGlass.length > 0 && { closedBreakGlass }),
    ...(proposals.length > 0 && { proposals }),
  };
}
