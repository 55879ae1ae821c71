/** User-defined plans: the fields, and what they compile to. */
import type { ExternalAction, UserAction, UserCondition, UserPlan, UserStep } from "../../model/plan.ts";
import {
  byDefault,
  choice,
  duration,
  list,
  map,
  object,
  optional,
  required,
  type ValueOf,
  variant,
} from "../decoding/shape.ts";
import { absolutePath } from "../decoding/units.ts";
import { url } from "../fields/notification.ts";

const name = { kind: "name" } as const;
const region = { kind: "reference", to: "Region" } as const;
const dataStore = { kind: "reference", to: "DataStore" } as const;
const service = { kind: "reference", to: "Service" } as const;
const flag = { kind: "boolean" } as const;
const text = (example: string) => ({ kind: "text", expected: "text", example }) as const;
const integer = (min: number, max: number, example: number) =>
  ({ kind: "integer", min, max, example }) as const;
const figure = { kind: "number", min: -1e15, max: 1e15, example: 0.01 } as const;

const ofPlan = "Absent: the region that the plan is run for.";
const place = object({ region: optional(region, ofPlan) });

const ofService = optional(service, "Only requests to this service. Absent: all.");

const outside = {
  command: object({
    run: required(name, "Name of the command in the host's `/etc/holdfast/commands.yaml`."),
    region: optional(
      region,
      "Region whose host runs the command. Absent: any host that allows it, outside the region being evacuated.",
    ),
    repeatable: byDefault(
      flag,
      "false",
      "Whether the command may run twice. If not, and its agent dies meanwhile, an operator decides whether it was done.",
    ),
  }),
  request: object({
    url: required(url("https://api.example.com/failovers"), "URL of the request."),
    method: byDefault(choice("POST", "PUT", "PATCH", "DELETE", "GET", "HEAD"), "POST", "HTTP method."),
    headers: byDefault(
      map(
        {
          kind: "text",
          pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+$",
          expected: "a header name",
          example: "Accept",
        },
        {
          kind: "text",
          pattern: "^[\\x20-\\x7e\\t]*$",
          expected: "printable characters",
          example: "text/plain",
        },
      ),
      "{}",
      "Headers. `Idempotency-Key` is added, the same in each retry.",
    ),
    body: optional(text('{"region":"eu-west"}'), "Body. Absent: none."),
    expectStatus: optional(integer(100, 599, 202), "Status that means success. Absent: 200 to 299."),
    tokenFile: optional(
      { kind: "path", example: "secrets/provider" },
      "File on the agents' machines with a bearer token. Absent: none is sent.",
    ),
    repeatable: byDefault(
      flag,
      "false",
      "Whether the receiver deduplicates requests by `Idempotency-Key`. GET, HEAD, PUT and DELETE may be retried in any case.",
    ),
  }),
  person: object({ text: required(text("call the payment provider"), "What an operator does by hand.") }),
};

const question = {
  database: optional(text("shop"), "Database. Absent: the first that the topology names."),
  query: required(
    text("select count(*) from orders where total < 0"),
    "Query that returns a single value. Its time limit is 5 seconds.",
  ),
  expect: required({ kind: "value", example: "0" }, "Expected result."),
};

const condition = variant({
  served: object({}),
  back: place,
  whole: place,
  sound: object({
    region: optional(region, ofPlan),
    service: required(service, "Service that is compared."),
    requests: byDefault(
      integer(1, 1_000_000_000, 500),
      "50",
      "Minimum number of responses from the region. With fewer, the comparison is inconclusive.",
    ),
    worseBy: byDefault(
      { kind: "share", example: "0.5%" },
      "1%",
      "Tolerated difference between the error rates.",
    ),
    during: byDefault(duration("10m", 0), "1m", "Minimum duration of the comparison."),
  }),
  journey: object({
    service: required(service, "Service of the synthetic check."),
    name: required(
      name,
      "Name of the synthetic check. It must pass through the edge of the region that runs it.",
    ),
  }),
  copies: object({
    dataStore: required(dataStore, "Data store of which every standby must stream."),
    lagBytesMax: optional(
      integer(0, 1e12, 1_000_000),
      "How far each standby may be behind the primary. Absent: any lag.",
    ),
  }),
  prometheus: object({
    url: required(url("http://10.1.0.9:9090"), "URL of Prometheus, or of a server with a compatible API."),
    query: required(text('sum(up{job="orders"})'), "Query that returns a single number."),
    atLeast: optional(figure, "Lowest value that passes. Absent: no minimum."),
    atMost: optional(figure, "Highest value that passes. Absent: no maximum."),
  }),
  rows: object({
    dataStore: required(dataStore, "Data store whose primary is queried, in a read-only transaction."),
    ...question,
  }),
});

/** The `checks` field of a DataStore. */
export const dataChecks = optional(
  map(name, object(question)),
  "Named queries that must return the expected result on the primary at the end of every plan, and after every failover. Absent: none.",
);

export const planKind = object({
  about: byDefault(text("what we do when a region is lost"), "''", "Purpose of the plan."),
  afterFailover: byDefault(
    flag,
    "false",
    "Whether the plan also starts automatically when a data store has failed over. It then runs for the region that lost the primary.",
  ),
  steps: required(
    list(
      object({
        name: required(name, "Unique within the plan."),
        only: optional(
          choice("planned", "unplanned"),
          "`planned`: only if the region being evacuated is reachable. `unplanned`: only if it is not. Absent: in both cases.",
        ),
        together: byDefault(flag, "false", "Whether the step runs in parallel with the previous step."),
        within: optional(
          duration("5m", 1000),
          "Time limit of the step, after which an operator is asked. Absent: 10 minutes; manual steps have no limit.",
        ),
        do: required(
          variant({
            leave: place,
            return: place,
            drain: object({
              region: optional(region, ofPlan),
              service: ofService,
              percent: byDefault(integer(1, 100, 90), "100", "Share of the requests to drain."),
              toVersion: optional(
                { kind: "value", example: "2.1" },
                "Version of the service in the same region that receives the drained requests. Absent: they go to other regions.",
              ),
            }),
            undrain: object({ region: optional(region, ofPlan), service: ofService }),
            switchover: object({
              dataStore: required(dataStore, "Data store that gets another primary."),
              to: optional(region, "Region of the new primary. Absent: Holdfast chooses."),
            }),
            failback: object({
              dataStore: required(dataStore, "Data store whose primary moves back."),
              to: optional(region, "Region of the new primary. Absent: that of the first promotable member."),
            }),
            degrade: object({
              service: required(service, "Service to degrade."),
              level: required(integer(0, 9, 1), "Level; 0: everything is on."),
            }),
            ...outside,
            approval: object({
              text: required(
                text("the provider has confirmed the new addresses"),
                "What a user other than the one who started the plan has to approve.",
              ),
            }),
            wait: object({ for: required(condition, "Condition to wait for.") }),
            plan: object({
              name: required(name, "Plan whose steps are included here."),
              region: optional(region, `Region that those steps apply to. ${ofPlan}`),
            }),
          }),
          "The action of the step.",
        ),
        until: optional(
          condition,
          "Condition that must hold after the step. It also shows whether the step completed if its agent died meanwhile.",
        ),
        otherwise: byDefault(
          choice("ask", "undo"),
          "ask",
          "What happens when the step fails. `ask`: it waits for an operator. `undo`: everything that has begun is rolled back at once.",
        ),
        undo: optional(
          variant(outside),
          "Action that rolls the step back. Holdfast's own actions need none.",
        ),
      }),
      1,
    ),
    "Steps, one after the other.",
  ),
});

export type PlanSpec = ValueOf<typeof planKind>;

export function assemblePlan(
  name: string,
  { about, afterFailover, steps }: PlanSpec,
  baseDir: string,
): UserPlan {
  return {
    name,
    about,
    ...(afterFailover && { afterFailover }),
    steps: steps.map(
      ({ name: step, only, together, within, do: act, until, undo, otherwise }): UserStep => ({
        name: step,
        together,
        do: withPaths(act, baseDir),
        ...(only !== null && { only }),
        ...(within !== null && { withinMs: within }),
        ...(until !== null && { until: until satisfies UserCondition }),
        ...(undo !== null && { undo: withPaths(undo, baseDir) }),
        ...(otherwise === "undo" && { otherwise }),
      }),
    ),
  };
}

function withPaths<A extends UserAction | ExternalAction>(act: A, baseDir: string): A {
  if (act.kind !== "request" || act.tokenFile === null) return act;
  return { ...act, tokenFile: absolutePath(baseDir, act.tokenFile) };
}
