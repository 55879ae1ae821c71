/** Finds the leader of etcd and moves the leadership, through the JSON gateway of its members. */
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { poll } from "../../host/poll.ts";
import { hostsWith, type LabHost } from "../hosts.ts";

/** The part of `LabLayout` that is needed here. */
export interface EtcdLayout {
  readonly regions: readonly (LabHost & {
    readonly host: string;
    readonly ports: { readonly etcdClient: number };
  })[];
}

const withinMs = 2000;

interface MemberStatus {
  readonly region: string;
  readonly id: string;
  /** "0" or missing: the member knows no leader. */
  readonly leader: string;
  readonly bytesInUse: number;
}

/** Returns null if no majority of the members agrees on a leader. */
export async function etcdLeader(layout: EtcdLayout): Promise<string | null> {
  const members = await statuses(layout);
  const votes = Map.groupBy(members, ({ leader }) => leader);
  for (const [leader, voters] of votes)
    if (voters.length > hostsWith("etcd", layout.regions).length / 2)
      return members.find(({ id }) => id === leader)?.region ?? null;
  return null;
}

/** Waits for the end of an election. Rejects after 5 s without a leader. */
export async function awaitEtcdLeader(layout: EtcdLayout): Promise<string> {
  const leader = await poll(100, 5000, () => etcdLeader(layout));
  if (leader === null) throw new Error("etcd has had no leader for 5 s");
  return leader;
}

/**
 * Moves the leadership to `region` or, if that is null, to any other member that can lead. Resolves with the
 * new region, and rejects after 10 s.
 */
export async function moveEtcdLeader(layout: EtcdLayout, region: string | null): Promise<string> {
  const until = performance.now() + 10_000;
  const from = await awaitEtcdLeader(layout);
  for (let tried = 0; ; tried++) {
    const leader = await awaitEtcdLeader(layout);
    if (region === null ? leader !== from : leader === region) return leader;
    if (until < performance.now())
      throw new Error(`the leadership of etcd could not be moved from ${from} to ${region ?? "another"}`);
    const others = (await statuses(layout)).filter((one) => one.region !== leader);
    const able = region === null ? others : others.filter((one) => one.region === region);
    const target = able[tried % able.length];
    if (target === undefined) await sleep(100);
    else await ask(layout, leader, "transfer-leadership", { targetID: target.id }).catch(() => undefined);
  }
}

/** Region -> the size of its member's database without free pages. Omits members that do not respond. */
export async function etcdBytesInUse(layout: EtcdLayout): Promise<ReadonlyMap<string, number>> {
  return new Map((await statuses(layout)).map(({ region, bytesInUse }) => [region, bytesInUse]));
}

async function statuses(layout: EtcdLayout): Promise<MemberStatus[]> {
  const told = await Promise.all(
    hostsWith("etcd", layout.regions).map(async ({ name }) => {
      const status = (await ask(layout, name, "status", {}).catch(() => null)) as {
        header?: { member_id?: string };
        leader?: string;
        dbSizeInUse?: string;
      } | null;
      const id = status?.header?.member_id;
      return id === undefined
        ? []
        : [{ region: name, id, leader: status?.leader ?? "0", bytesInUse: Number(status?.dbSizeInUse ?? 0) }];
    }),
  );
  return told.flat();
}

/** Without `fetch`, whose first use compiles for a third of a second, and the lab calls this just before a fault. */
async function ask(layout: EtcdLayout, region: string, method: string, body: object): Promise<unknown> {
  const place = layout.regions.find(({ name }) => name === region);
  const asked = request(`http://${place?.host}:${place?.ports.etcdClient}/v3/maintenance/${method}`, {
    method: "POST",
    agent: false,
    signal: AbortSignal.timeout(withinMs),
  });
  asked.end(JSON.stringify(body));
  const [answer] = (await once(asked, "response")) as [IncomingMessage];
  if (answer.statusCode !== 200)
    throw new Error(`etcd in ${region} answered ${method} with ${answer.statusCode}`);
  return await json(answer);
}
