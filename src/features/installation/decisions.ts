/**
 * How a host or a container gets into its installation, with no operator to say whether that exists yet (ADR 0075).
 *
 * INSTALL-1. Only one host may found an installation, and only while every other one reports that it is empty and has the same
 *   topology. Silence is no such report, so a host that has lost its disk never starts a second control store.
 * INSTALL-2. Empty hosts prove nothing while an archive or an external control store has data, or cannot be read.
 * INSTALL-3. A host gets topology and secrets only from an agent that reaches the control store, so an old file rolls nothing back.
 * INSTALL-4. A host is admitted only if the running topology lists it, its secrets file is newer than the last revocation of
 *   its agent, and no agent of its name is alive.
 */
import type { HostName } from "../../core/model/id.ts";
import type { WallMs } from "../../core/model/time.ts";
import { majorityOf } from "../../core/model/voters.ts";

/** What an earlier installation may have left outside the hosts' state directories. */
export interface Trace {
  readonly kind: "archive" | "control-store" | "unreadable";
  readonly because: string;
}

/** `topology` is the digest of the host's file. */
export interface EmptyHost {
  readonly kind: "empty";
  readonly topology: string;
  readonly traces: readonly Trace[];
}

/** `exists`: the host belongs to an installation, but cannot admit the caller now. */
export type Admission =
  | { readonly kind: "admits"; readonly wasMember: boolean }
  | { readonly kind: "exists" | "unlisted" | "revoked"; readonly because: string };

/** `foreign`: its secrets are those of another installation. */
export type PeerReport =
  EmptyHost | Admission | { readonly kind: "silent" | "foreign"; readonly because: string };
export type Peer = PeerReport & { readonly name: HostName };

export interface InstallFacts {
  readonly self: HostName;
  readonly founder: HostName;
  /** `exists`: this host has lost its configuration, but kept its state directory. */
  readonly own: EmptyHost | { readonly kind: "exists"; readonly because: string };
  readonly peers: readonly Peer[];
  /** An operator vouches that no installation runs, in place of the proof of INSTALL-1 and INSTALL-2. */
  readonly isAlone?: boolean;
}

type WaitCode = "not-admitted" | "silent-hosts" | "topologies-differ" | "unreadable" | "founder";
type RefusalCode = "revoked" | "unlisted" | "wrong-secrets" | "exists" | "restore-needed" | "store-not-empty";

export type InstallDecision =
  | { readonly kind: "bootstrap" }
  | { readonly kind: "join" | "rejoin"; readonly through: HostName }
  | { readonly kind: "wait"; readonly code: WaitCode; readonly because: string }
  | { readonly kind: "refuse"; readonly code: RefusalCode; readonly because: string };

const wait = (code: WaitCode, because: string) => ({ kind: "wait", code, because }) as const;
const refuse = (code: RefusalCode, because: string) => ({ kind: "refuse", code, because }) as const;

const restoreAdvice =
  'To restore it, run this command with --alone on one database host, and then "holdfast restore --to latest --as-first": see docs/guide/unattended-installation.md#restore-after-the-loss-of-all-hosts';

export function decideInstall(facts: InstallFacts): InstallDecision {
  const { own, peers, isAlone } = facts;
  const reasons = (...kinds: readonly Peer["kind"][]) =>
    peers.flatMap((peer) => (kinds.includes(peer.kind) && "because" in peer ? peer.because : []));
  const [[revoked], [unlisted], foreign] = [reasons("revoked"), reasons("unlisted"), reasons("foreign")];
  if (revoked) return refuse("revoked", revoked);
  const admitting = peers.find((peer) => peer.kind === "admits");
  if (admitting && isAlone) return refuse("exists", `${admitting.name} runs the installation: omit --alone`);
  if (admitting) return { kind: admitting.wasMember ? "rejoin" : "join", through: admitting.name };
  if (unlisted) return refuse("unlisted", unlisted);
  // A minority may be the ones with the wrong file.
  if (foreign.length >= (isAlone ? 1 : majorityOf([own, ...peers])))
    return refuse(
      "wrong-secrets",
      `${foreign.join("; ")}: give this host the file that was generated together with theirs`,
    );
  const existing = [...(own.kind === "exists" ? [own.because] : []), ...reasons("exists")];
  const unheard = reasons("silent", "foreign");
  if (own.kind === "empty" && existing.length === 0) return decideFounding(facts, own, unheard);
  const because = `the installation exists: ${[...existing, ...unheard].join("; ")}`;
  return isAlone ? refuse("exists", because) : wait("not-admitted", because);
}

function decideFounding(
  { self, founder, peers, isAlone }: InstallFacts,
  own: EmptyHost,
  unheard: readonly string[],
): InstallDecision {
  const empty = peers.filter((peer) => peer.kind === "empty");
  const traces = [own, ...empty].flatMap((host) => host.traces);
  const trace = (wanted: Trace["kind"]) => traces.find(({ kind }) => kind === wanted)?.because;
  const [archive, store, unreadable] = [trace("archive"), trace("control-store"), trace("unreadable")];
  // INSTALL-1
  if (unheard.length > 0 && !isAlone) return wait("silent-hosts", unheard.join("; "));
  // INSTALL-2
  if (archive && !isAlone)
    return refuse("restore-needed", `every host is empty, but ${archive}. ${restoreAdvice}`);
  if (store) return refuse("store-not-empty", `${store}: a new installation needs an etcd without them`);
  if (isAlone) return { kind: "bootstrap" };
  const differing = empty.filter(({ topology }) => topology !== own.topology).map(({ name }) => name);
  if (differing.length > 0)
    return wait(
      "topologies-differ",
      `the topology file of ${differing.join(", ")} differs from this host's: run the command with the same file on all hosts`,
    );
  if (unreadable) return wait("unreadable", `every host is empty, but ${unreadable}`);
  return self === founder
    ? { kind: "bootstrap" }
    : wait("founder", `every host is empty, so ${founder} founds the installation`);
}

export interface AdmissionFacts {
  readonly self: HostName;
  readonly guest: HostName;
  readonly isWitness: boolean;
  readonly reachesStore: boolean;
  readonly isListed: boolean;
  /** The state of the agent with the guest's name. */
  readonly agent: "new" | "alive" | "silent";
  /** When the guest's secrets file was generated. */
  readonly issuedAt: WallMs;
  readonly revokedAt: WallMs | undefined;
}

/** INSTALL-3, INSTALL-4 */
export function decideAdmission(facts: AdmissionFacts): Admission {
  const { self, guest, agent, revokedAt } = facts;
  if (facts.isWitness) return witnessReport(self);
  if (revokedAt !== undefined && facts.issuedAt <= revokedAt)
    return {
      kind: "revoked",
      because: `${guest} was revoked after its secrets file was generated. To admit a new host under that name, delete ${guest}.pem from the generated directory, and run "holdfast security secrets generate" again`,
    };
  if (!facts.reachesStore)
    return {
      kind: "exists",
      because: `${self} does not reach the control store (if most of its members are lost, see docs/guide/etcd-recovery.md)`,
    };
  if (!facts.isListed)
    return {
      kind: "unlisted",
      because: `the running topology has no host ${guest}: add it with "holdfast config apply" on ${self} first`,
    };
  if (agent === "alive") return { kind: "exists", because: `${self} still hears an agent of ${guest}` };
  return { kind: "admits", wasMember: agent === "silent" };
}

export const witnessReport = (name: HostName): Admission => ({
  kind: "exists",
  because: `${name} is a witness, which admits no hosts`,
});
