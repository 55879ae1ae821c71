/** The fields of a topology that name OpenTelemetry collectors. */

import { sensitiveParts } from "../../model/primitives/log-settings.ts";
import { byDefault, choice, duration, list, object, optional, required } from "../decoding/shape.ts";
import { url } from "./notification.ts";

/** Stricter than `url`, because a collector that cannot be reached is reported only in the logs that it lacks. */
const collectorUrl = (example: string) =>
  ({
    ...url(example),
    pattern: "^https?://([^\\s/?#]*@)?([\\w.-]+|\\[[\\da-fA-F:.]+\\])(:\\d{1,5})?(/[^\\s?#]*)?$",
    expected: "an address that begins with http:// or https://, without a query",
  }) as const;

export const telemetryFields = {
  tracing: optional(
    object({
      collector: required(
        url("http://10.1.0.9:4318"),
        "An OpenTelemetry collector (OTLP over HTTP), optionally with credentials and a path in the URL. Edges send spans of requests, and agents send spans of changes of primary.",
      ),
      share: byDefault(
        { kind: "share", example: "1%" },
        "1%",
        "Sampling rate for requests that arrive without a trace. A client that sends `traceparent` decides for itself.",
      ),
    }),
    "Traces. Absent: none.",
  ),
  metrics: optional(
    object({
      collector: required(
        url("http://10.1.0.9:4318"),
        "An OpenTelemetry collector (OTLP over HTTP), optionally with credentials and a path in the URL. Agents and edges export the same metrics to it as at `/metrics`.",
      ),
      every: byDefault(duration("15s", 1000, 3_600_000), "15s", "How often."),
    }),
    "Metrics for a collector. Absent: they are only at `/metrics`.",
  ),
  logs: optional(
    object({
      collector: required(
        collectorUrl("http://10.1.0.9:4318"),
        "An OpenTelemetry collector (OTLP over HTTP) for the logs of agents, fencers and edges, requests, and PostgreSQL's errors.",
      ),
      fallback: optional(
        collectorUrl("http://10.2.0.9:4318"),
        "A collector in another region, used while the first one fails.",
      ),
      share: byDefault(
        { kind: "share", example: "1%" },
        "1%",
        "Sampling rate for requests; `100%` is a full access log. Requests that failed, were held or retried, or have a span are always sent.",
      ),
      include: optional(
        list(choice(...sensitiveParts)),
        "Also sends what may hold secrets or personal data. `query`: query strings. `sql`: PostgreSQL's errors with their statements and values.",
      ),
    }),
    "Logs for a collector. Absent: they stay on their hosts.",
  ),
};
