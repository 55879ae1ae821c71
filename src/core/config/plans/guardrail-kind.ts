/** Defines the fields of a Guardrail, which restricts planned changes, and compiles them. */
import { type Guardrail, guardedActions } from "../../model/access/guardrail.ts";
import { byDefault, choice, list, object, required, type ValueOf, variant } from "../decoding/shape.ts";

const region = { kind: "reference", to: "Region" } as const;
const jurisdiction = { kind: "reference", to: "Jurisdiction" } as const;
const utcTimeField = (example: string) =>
  ({
    kind: "text",
    pattern: "^\\d{4}-(0[1-9]|1[0-2])-(0[1-9]|[12]\\d|3[01])(T([01]\\d|2[0-3]):[0-5]\\dZ)?$",
    expected: "a date, or a UTC time to the minute that ends in Z",
    example,
  }) as const;

export const guardrailKind = object({
  about: required(
    { kind: "text", expected: "text", example: "the shops are full" },
    "Reason for the guardrail, shown in each refusal.",
  ),
  acts: byDefault(
    list(choice(...guardedActions)),
    "[]",
    "Planned changes that the guardrail applies to; empty: all of them. A plan is judged by what its steps do.",
  ),
  regions: byDefault(list(region), "[]", "Only changes of these regions; empty: any."),
  services: byDefault(
    list({ kind: "reference", to: "Service" }),
    "[]",
    "Only changes of these services and their data; empty: any.",
  ),
  dataStores: byDefault(
    list({ kind: "reference", to: "DataStore" }),
    "[]",
    "Only changes of these data stores; empty: any.",
  ),
  refuse: required(
    variant({
      always: object({}),
      between: object({
        from: required(utcTimeField("2026-12-20"), "Start of the change freeze: a day or minute in UTC."),
        until: required(
          utcTimeField("2027-01-02T06:00Z"),
          "First day or minute after the change freeze, in UTC.",
        ),
      }),
      fewerRegions: object({
        than: required(
          { kind: "integer", min: 1, max: 100, example: 2 },
          "Minimum number of regions that must be able to take over each data store after the change.",
        ),
      }),
      outside: object({
        jurisdictions: required(list(jurisdiction, 1), "Where primaries may be moved to."),
      }),
    }),
    "When such a change is refused. `always`: unless a second user overrides the guardrail.",
  ),
  liftedBy: byDefault(
    choice("approver", "admin", "nobody"),
    "admin",
    "Role of the second user who may override the guardrail. Emergency access overrides it too, unless this is `nobody`.",
  ),
});

export function assembleGuardrail(name: string, spec: ValueOf<typeof guardrailKind>): Guardrail {
  return { name, ...spec };
}
