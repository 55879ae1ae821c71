/** Adds a member to an etcd cluster while it runs, through etcd's JSON gateway. */
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { Agent, request } from "../../host/network/undici.ts";
import type { Credentials, Tls } from "./access.ts";
import { isTlsError, toFailure } from "./failure.ts";

export interface ClusterMember {
  /** Empty until the member has started once. */
  readonly name: string;
  readonly id: string;
  readonly peerUrls: readonly string[];
  /** A learner copies the data and has no vote, so that the cluster never waits for one that does not start. */
  readonly isLearner: boolean;
}

interface MemberJson {
  readonly ID: string;
  readonly name?: string;
  readonly peerURLs: readonly string[];
  readonly isLearner?: boolean;
}

const callTimeoutMs: SpanMs = 5000;
const retryMs: SpanMs = 300;

export class EtcdCluster {
  readonly #endpoints: readonly string[];
  readonly #agent: Agent;
  readonly #credentials: readonly Credentials[];

  /** `endpoints` are tried in order until one accepts the request, and so are `credentials`. */
  constructor(
    endpoints: readonly string[],
    { ca, certificate, key }: Tls = {},
    credentials: readonly Credentials[] = [],
  ) {
    this.#credentials = credentials;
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
    return membersOf(await this.#request("list", {}));
  }

  /**
   * Adds a learner, unless a member with this address exists, and returns all members.
   *
   * etcd allows one learner at a time, so a learner left by a failed host would block all others. Such a
   * learner is promoted if it runs. If it has not started halfway to the deadline, it is removed, and its
   * host adds it again when it joins.
   */
  async addLearner(peerUrl: string, untilMs: number): Promise<readonly ClusterMember[]> {
    const learnerStartDeadline = (performance.now() + untilMs) / 2;
    for (;;) {
      const members = await this.members();
      if (members.some(({ peerUrls }) => peerUrls.includes(peerUrl))) return members;
      try {
        return membersOf(await this.#request("add", { peerURLs: [peerUrl], isLearner: true }));
      } catch (error) {
        // etcd also rejects a learner in the first seconds after a member has joined.
        if (untilMs < performance.now()) throw error;
        const staleLearner = members.find(({ isLearner }) => isLearner);
        if (staleLearner !== undefined && staleLearner.name !== "")
          await this.#request("promote", { ID: staleLearner.id }).catch(() => {});
        else if (staleLearner !== undefined && learnerStartDeadline < performance.now())
          await this.remove(staleLearner.peerUrls[0] ?? "");
        await sleep(retryMs);
      }
    }
  }

  /** Removes the member with this address, if it has ever run. */
  async removeStarted(peerUrl: string): Promise<void> {
    const member = (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
    if (member !== undefined && member.name !== "") await this.#request("remove", { ID: member.id });
  }

  /** Removes the member with this address, and returns whether it existed. It tolerates a concurrent removal. */
  async remove(peerUrl: string): Promise<boolean> {
    const find = async () => (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
    const member = await find();
    if (member === undefined) return false;
    try {
      await this.#request("remove", { ID: member.id });
    } catch (error) {
      if ((await find()) !== undefined) throw error;
    }
    return true;
  }

  /** Promotes the learner once it has caught up. Rejects if it has not by `untilMs`, a `performance.now()` time. */
  async promote(peerUrl: string, untilMs: number): Promise<void> {
    for (;;) {
      const member = (await this.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl));
      if (member === undefined) throw failure(`etcd has no member at ${peerUrl} any more`);
      if (!member.isLearner) return;
      try {
        await this.#request("promote", { ID: member.id });
      } catch (error) {
        if (untilMs < performance.now()) throw error;
        await sleep(retryMs);
      }
    }
  }

  close(): Promise<void> {
    return this.#agent.destroy();
  }

  async #request(
    operation: "list" | "add" | "promote" | "remove",
    body: object,
  ): Promise<{ readonly members?: readonly MemberJson[] }> {
    const errors: string[] = [];
    for (const endpoint of this.#endpoints) {
      try {
        const login = await this.#logIn(endpoint);
        return await this.#post(`${endpoint}/v3/cluster/member/${operation}`, body, login);
      } catch (error) {
        errors.push(`${endpoint}: ${describeRequestError(error)}`);
      }
    }
    throw failure(`no etcd member accepted "member ${operation}":\n  ${errors.join("\n  ")}`);
  }

  /** Returns the headers for one request. These calls are too rare to keep a token. */
  async #logIn(endpoint: string): Promise<Record<string, string>> {
    let refusal: unknown;
    for (const { user: name, password } of this.#credentials) {
      try {
        const { token } = await this.#post<{ token: string }>(
          `${endpoint}/v3/auth/authenticate`,
          { name, password },
          {},
        );
        return { authorization: token };
      } catch (error) {
        if ((error as Error).message.includes("authentication is not enabled")) return {};
        refusal ??= error;
      }
    }
    if (refusal) throw refusal;
    return {};
  }

  async #post<T>(url: string, body: object, headers: Record<string, string>): Promise<T> {
    const response = await request(url, {
      method: "POST",
      headers,
      body: JSON.stringify(body),
      dispatcher: this.#agent,
      signal: AbortSignal.timeout(callTimeoutMs),
    });
    const text = await response.body.text();
    if (response.statusCode !== 200) throw new Error(messageIn(text));
    return JSON.parse(text) as T;
  }
}

function describeRequestError(error: unknown): string {
  if (!isTlsError(error)) return (error as Error).message;
  const { problem } = toFailure(error);
  return `${problem}. If "holdfast init" ran on this recreated host, it founded a second installation: uninstall that, and join`;
}

function membersOf({ members = [] }: { readonly members?: readonly MemberJson[] }): readonly ClusterMember[] {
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
