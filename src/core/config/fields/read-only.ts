/** The field of a DataStore that turns on read-only service. */
import { duration, object, optional, required } from "../decoding/shape.ts";

/** With a cautious lease, read-only service may begin only after 25 s. */
export const readOnlyMaxAge = duration("1h", 30_000);

export const readOnlyFallbackField = optional(
  object({
    maxAge: required(
      readOnlyMaxAge,
      "A member stops serving this long after its data was last known to be current. The time of the outage counts.",
    ),
  }),
  "Read-only service while there is no primary: applications get read-only sessions from the local member at their usual SQL address, and edges refuse unsafe HTTP requests. Risk: such reads can be stale, or show a commit that was never acknowledged. Absent: all sessions wait for a primary.",
);
