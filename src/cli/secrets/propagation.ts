/** Polls the secrets of all regions until a change has propagated. */
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import { type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, fail } from "../exit.ts";
import { progress } from "../output/print.ts";
import { describeLagging, type Survey } from "./survey.ts";

const waitMaxMs = 60_000;
const pollIntervalMs = 500;
const otherToken = "its agent has another token: copy the whole secrets directory to that region";

export async function surveyOf(connection: Connection): Promise<Survey> {
  const responses = await connection.askEach((client) =>
    client.secrets().catch((error: unknown) => {
      if (!(error instanceof HoldfastError)) throw error;
      if (error.code === "HOLDFAST_REQUEST_UNAUTHENTICATED") return "stranger" as const;
      throw error;
    }),
  );
  return responses.map(({ region, answer, because }) =>
    answer === null || typeof answer === "string"
      ? {
          region,
          view: null,
          because: answer ? otherToken : `its agent does not answer (${because})`,
        }
      : { region, view: answer, because: "" },
  );
}

/** Stops the command if no agent responds: an empty survey would confirm anything. */
export async function requireSurvey(connection: Connection): Promise<Survey> {
  const survey = await surveyOf(connection);
  if (survey.some(({ view }) => view !== null)) return survey;
  const each = survey.map(({ region, because }) => `  ${region}: ${because}`).join("\n");
  fail(`no agent could report its secrets:\n${each}`, exit.unreachable);
}

/** `--agent` selects the agent that receives a change, but propagation is checked on every agent. */
export function connectToAll({ agent: _agent, ...options }: ConnectOptions): Connection {
  return connect(options);
}

/** Waits until `pendingIn` reports nothing pending. */
export async function awaitPropagation(connection: Connection, pendingIn = describeLagging): Promise<Survey> {
  const deadline = Date.now() + waitMaxMs;
  const report = progress();
  for (;;) {
    const survey = await surveyOf(connection);
    const pending = pendingIn(survey);
    if (pending.length === 0) return survey;
    const text = pending.join("\n  ");
    if (deadline < Date.now())
      fail(
        `the change has not reached all regions after ${waitMaxMs / 1000} s; the old secret stays valid:\n  ${text}\nRun the same command again to continue.`,
        exit.unknown,
      );
    report(`waiting: ${text}`);
    await sleep(pollIntervalMs);
  }
}
