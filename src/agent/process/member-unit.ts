/** Opens a member of this host with its fencer and gate, or reuses it from the previous topology's agent. */
import {
  EdgeGate,
  FencerClient,
  inspectPrograms,
  memoryFor,
  openDestination,
  openMember,
  type Programs,
  readRolePasswords,
  systemClock,
} from "../../adapters/adapters.ts";
import type { DataStore, Edge, Member } from "../../core/model/topology.ts";
import type { MemberParts } from "../parts.ts";
import { fencerSocket } from "../units.ts";
import { type LivePasswords, withToken } from "./live-secrets.ts";
import type { AgentSetup } from "./setup.ts";

interface Options extends AgentSetup {
  readonly passwords: LivePasswords;
  /** The edge with the gates of this region. */
  readonly gateEdge: Edge | undefined;
  /** Stops everything that still uses a member that must be reopened. */
  readonly release: () => Promise<void>;
}

/**
 * No lease is renewed from the first `release` until all members are open again, so their binaries are
 * queried beforehand.
 */
export async function openerOf(
  options: Options,
  members: readonly Member[],
): Promise<(member: Member) => Promise<MemberParts>> {
  const { topology, gateEdge, kept, release } = options;
  const keyOf = (member: Member) =>
    JSON.stringify([topology.name, installed(options, member).store, member, gateEdge?.admin]);
  const asked = new Map<Member, Programs>();
  if (members.some((member) => kept.isOutdated(member.name, keyOf(member))))
    for (const member of members) asked.set(member, await inspectPrograms(installed(options, member)));
  return (member) => {
    const programs = asked.get(member);
    // A retry, possibly hours later, needs a fresh result.
    asked.delete(member);
    return kept.take(member.name, keyOf(member), () => open(options, member, programs), release);
  };
}

function installed({ topology, pgBin, pgUser, pgSettings }: Options, member: Member) {
  const store = topology.dataStores.find(({ members }) => members.includes(member)) as DataStore;
  return { store, member, binDir: pgBin, runAs: pgUser, settings: pgSettings };
}

async function open(options: Options, member: Member, programs: Programs | undefined): Promise<MemberParts> {
  const { topology, log, secrets, passwords, trust, gateEdge } = options;
  const { store, ...host } = installed(options, member);
  const request: Parameters<typeof openMember>[0] = {
    ...host,
    topology: topology.name,
    store,
    secrets: passwords,
    clock: systemClock,
    memoryBytes: memoryFor(topology, member),
    trust: await trust.ofMember(member),
    rolePasswords: () => readRolePasswords(options.secretsDir),
    openDestination: (place) => openDestination(place, store.name, store.archive?.keyFile),
    note: (text) => log("warning", text, { member: member.name }),
  };
  const database = await openMember(request, programs);
  const fencer = new FencerClient({ socketPath: fencerSocket({ ...options }, member.name) });
  const gate = gateEdge
    ? new EdgeGate(
        withToken(secrets, { admin: gateEdge.admin, connector: trust.toEdge(gateEdge) }),
        member.gate,
      )
    : null;
  return { database, fencer, gate };
}
