/**
 * Probes over HTTP. Each uses a new connection, since an open one does not show whether a new client can connect.
 *
 * Health checks of services are frequent, so they use Node's own client: 0.18 ms of CPU time each, instead of 0.34 with undici.
 */

import type { ClientRequest } from "node:http";
import { get as getByTls } from "node:https";
import { describeWrongStatus } from "../../core/model/synthetic-check.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { SyntheticCheckStep } from "../../core/model/topology.ts";
import type { RegionalGroup } from "../../core/model/traffic/instances.ts";
import { dialInstance, hostFieldOf } from "../../host/instances/instance-dialer.ts";
import { describeServiceError, trustFor } from "../../host/network/certificate-authorities.ts";
import { get as getPlain } from "../../host/network/http.ts";
import { Agent, buildConnector } from "../../host/network/undici.ts";
import type { DependencySample, Prober, Sample } from "../../ports/prober.ts";
import { CheckSession } from "./check-session.ts";
import { probeDependency } from "./dependency.ts";
import { statusProblem } from "./health-status.ts";
import { InstanceProber, type Vantage } from "./instance-prober.ts";
import { connectWithinMs, request } from "./request.ts";

type Dispatcher = InstanceType<typeof Agent>;

/** The most that is read of a response. */
const bodyBytesMax = 1024 * 1024;

export class HttpProber implements Prober {
  readonly #looking = new Set<ClientRequest>();
  readonly #agent = new Agent({
    pipelining: 0, // No connection is used twice.
    connect: (options, connected) =>
      buildConnector({ timeout: connectWithinMs, ...trustFor(options.protocol) })(options, connected),
    // undici's own timers are coarse (300 ms fired after 1 s), so only the AbortSignal counts.
    headersTimeout: 0,
    bodyTimeout: 0,
  });

  readonly #instances: InstanceProber;

  /** An agent passes its `vantage` to reach private instances through their edges. */
  constructor(vantage: Vantage | null = null) {
    this.#instances = new InstanceProber(vantage);
  }

  async http(url: string, timeoutMs: SpanMs, group?: RegionalGroup, path?: string): Promise<Sample> {
    const began = performance.now();
    let wasAccepted = false;
    const onAccepted = () => {
      wasAccepted = true;
    };
    const problem = await (group
      ? this.#instances.problemOf(group, timeoutMs, path, onAccepted)
      : this.#look(url, timeoutMs, onAccepted));
    return {
      ok: problem === "",
      tookMs: performance.now() - began,
      problem,
      ...(problem !== "" && wasAccepted ? { wasAccepted } : {}),
    };
  }

  /**
   * Resolves with an empty string if the whole response arrived in time, with a status of 200 to 399. Never
   * rejects.
   */
  #look(url: string, timeoutMs: SpanMs, onAccepted: () => void): Promise<string> {
    return new Promise((resolve) => {
      let looking: ClientRequest | null = null;
      const end = (problem: string) => {
        clearTimeout(timer);
        if (looking) this.#looking.delete(looking);
        looking?.destroy();
        resolve(problem && `GET ${url}: ${problem}`);
      };
      const timer = setTimeout(end, timeoutMs, `no answer within ${timeoutMs} ms`);
      const fail = (error: unknown) => end(describeServiceError(error, timeoutMs));
      try {
        const get = url.startsWith("https:") ? getByTls : getPlain;
        looking = get(url, { agent: false, ...trustFor(url) }, (answer) => {
          const problem = statusProblem(answer.statusCode, new URL(url).host);
          if (problem !== "") return end(problem);
          let left = bodyBytesMax;
          answer.on("data", (part: Buffer) => {
            left -= part.length;
            if (left < 0) end("");
          });
          answer.on("error", fail).on("end", () => end(""));
        });
        this.#looking.add(looking);
        looking.on("error", fail).on("socket", (socket) => socket.once("connect", onAccepted));
      } catch (error) {
        fail(error);
      }
    });
  }

  async journey(
    base: string,
    steps: readonly SyntheticCheckStep[],
    timeoutMs: SpanMs,
    group?: RegionalGroup,
  ): Promise<Sample> {
    if (!group) return this.#journey(base, steps, timeoutMs, this.#agent);
    const address = this.#instances.addressOf(group);
    if (address === null) return { ok: false, tookMs: 0, problem: "no instance is known" };
    const agent = new Agent({
      connect: (_options, connected) =>
        void dialInstance(address, "http/1.1", AbortSignal.timeout(timeoutMs)).then(
          (socket) => connected(null, socket),
          (error: Error) => connected(error, null),
        ),
    });
    const origin = `${new URL(address.url).protocol}//${hostFieldOf(address)}`;
    return this.#journey(origin, steps, timeoutMs, agent).finally(() => void agent.destroy());
  }

  async #journey(
    base: string,
    steps: readonly SyntheticCheckStep[],
    timeoutMs: SpanMs,
    agent: Dispatcher,
  ): Promise<Sample> {
    const signal = AbortSignal.timeout(timeoutMs);
    const began = performance.now();
    const session = new CheckSession();
    for (const [index, step] of steps.entries()) {
      const problem = await runStep(step, { base, session, agent, signal }).catch((error: unknown) =>
        describeServiceError(error, timeoutMs),
      );
      if (problem === null) continue;
      const where = `step ${index + 1} of ${steps.length}: ${step.method} ${base}${step.path}`;
      return { ok: false, tookMs: performance.now() - began, problem: `${where}: ${problem}` };
    }
    return { ok: true, tookMs: performance.now() - began, problem: "" };
  }

  dependency(url: string, timeoutMs: SpanMs): Promise<DependencySample> {
    return probeDependency(url, timeoutMs);
  }

  async close(): Promise<void> {
    for (const looking of this.#looking) looking.destroy(new Error("the prober is closed"));
    await Promise.all([this.#agent.destroy(), this.#instances.close()]);
  }
}

interface Run {
  readonly base: string;
  readonly session: CheckSession;
  readonly agent: Dispatcher;
  readonly signal: AbortSignal;
}

/** Returns why the step failed, or null if it passed. */
async function runStep(
  step: SyntheticCheckStep,
  { base, session, agent, signal }: Run,
): Promise<string | null> {
  const { method, expectStatus } = step;
  const { path, headers, body } = await session.requestOf(step, signal);
  const response = await request(`${base}${path}`, { method, headers, body, signal, dispatcher: agent });
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response.body as AsyncIterable<Buffer>) {
    if (step.expectBody) chunks.push(chunk);
    bytes += chunk.length;
    if (bodyBytesMax <= bytes) break;
  }
  if (response.statusCode !== expectStatus) return describeWrongStatus(response.statusCode, expectStatus);
  return session.receive(step, response.headers, Buffer.concat(chunks).toString());
}
