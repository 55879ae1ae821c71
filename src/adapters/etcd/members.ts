/** Adds a member to an etcd cluster while it runs, through etcd's JSON gateway. */
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { Agent, request } from "../../host/network/undici.ts";
import type { Tls } from "./access.ts";

export interface ClusterMember {
  /** Empty until the member has started once. */
  readonly name: string;
  readonly id: string;
  readonly peerUrls: readonly string[];
  /** A learner copies the data and has no vote, so that the cluster never waits for one that does not start. */
  readonly isLearner: boolean;
}

interface Told {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly isLearner?: boolean;
}

const callTimeoutMs: SpanMs = 5000;
const tryEveryMs: SpanMs = 300;

export class EtcdCluster {
  readonly #endpoints: readonly string[];
  readonly #agent: Agent;

  /** `endpoints`: asked in turn until one responds. */
  constructor(endpoints: readonly string[], { ca, certificate, key }: Tls = {}) {
    this.#endpoints = endpoints;
    this.#agent = new Agent({
      connect: {
        timeout: 2000,
        ...(ca === undefined ? {} : { ca }),
        ...(certificate === undefined ? {} : { cert: certificate }),
        ...(key === undefined ? {} : { key }),
      },
    });
  }

  async members(): Promise<readonly ClusterMember[]> {
    return membersOf(await this.#ask("list", {}));
  }

  /**
   * Returns all members with the new one. A member with this address that exists is left as it is.
   *
   * etcd takes one learner at a time, so one that was left behind by a host that failed would keep all others out. If it runs, it gets its
   * vote. If it has not started by half of the time, it is removed: its host adds it again when it joins.
   */
  async addLearner(peerUrl: string, untilMs: number): Promise<readonly ClusterMember[]> {
    const startsBy = (performance.now() + untilMs) / 2;
    for (;;) {
      const known = await this.members();
      if (known.some(({ peerUrls }) => peerUrls.includes(peerUrl))) return known;
      try {
        return membersOf(await this.#ask("add", { peerURLs: [peerUrl], isLearner: true }));
      } catch (error) {
        // etcd also rejects a learner in the first seconds after a member has joined.
        if (untilMs < performance.now()) throw error;
        const left = known.find(({ isLearner }) => isLearner);
        if (left !== undefined && left.name !== "")
          await this.#ask("promote", { ID: left.id }).catch(() => {});
        else if (left !== undefined && startsBy < performance.now())
          await this.remove(left.peerUrls[0] ?? "");
        await sleep(tryEveryMs);
      }
    }
  }

  /** Removes the member with this address, if it has ever run. */
  async removeStarted(peerUrl: string): Promise<void> {
    const known = (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
    if (known !== undefined && known.name !== "") await this.#ask("remove", { ID: known.id });
  }

  /** Whether there was a member with this address. Others may remove it at the same time. */
  async remove(peerUrl: string): Promise<boolean> {
    const find = async () => (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
    const known = await find();
    if (known === undefined) return false;
    try {
      await this.#ask("remove", { ID: known.id });
    } catch (error) {
      if ((await find()) !== undefined) throw error;
    }
    return true;
  }

  /** Gives the learner its vote as soon as it has the data. Rejects if it has not by `untilMs` of `performance.now()`. */
  async promote(peerUrl: string, untilMs: number): Promise<void> {
    for (;;) {
      const member = (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
      if (member === undefined) throw failure(`etcd has no member at ${peerUrl} any more`);
      if (!member.isLearner) return;
      try {
        await this.#ask("promote", { ID: member.id });
      } catch (error) {
        if (untilMs < performance.now()) throw error;
        await sleep(tryEveryMs);
      }
    }
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }

  async #ask(
    what: "list" | "add" | "promote" | "remove",
    body: object,
  ): Promise<{ readonly members?: readonly Told[] }> {
    const silent: string[] = [];
    for (const endpoint of this.#endpoints) {
      try {
        const answer = await request(`${endpoint}/v3/cluster/member/${what}`, {
          method: "POST",
          body: JSON.stringify(body),
          dispatcher: this.#agent,
          signal: AbortSignal.timeout(callTimeoutMs),
        });
        const text = await answer.body.text();
        if (answer.statusCode === 200) return JSON.parse(text) as { readonly members?: readonly Told[] };
        silent.push(`${endpoint}: ${messageIn(text)}`);
      } catch (error) {
        silent.push(`${endpoint}: ${(error as Error).message}`);
      }
    }
    throw failure(`no etcd member accepted "member ${what}":\n  ${silent.join("\n  ")}`);
  }
}

function membersOf({ members = [] }: { readonly members?: readonly Told[] }): readonly ClusterMember[] {
  return members.map(({ ID, name = "", peerURLs, isLearner = false }) => ({
    id: ID,
    name,
    peerUrls: peerURLs,
    isLearner,
  }));
}

function messageIn(text: string): string {
  try {
    return String((JSON.parse(text) as { readonly message?: string }).message ?? text);
  } catch {
    return text.slice(0, 200);
  }
}

function failure(text: string): HoldfastError {
  return new HoldfastError("HOLDFAST_STORE_UNREACHABLE", text);
}
