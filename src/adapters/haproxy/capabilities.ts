/**
 * The routing features that HAProxy supports with the configuration of `layout.ts`, and its behaviour for the
 * others.
 */
import type { Capabilities } from "../../core/model/traffic/data-plane.ts";

const yes = (how: string) => ({ can: "yes", how }) as const;
const partly = (how: string) => ({ can: "partly", how }) as const;
const no = (how: string) => ({ can: "no", how }) as const;

export const haproxyCapabilities: Capabilities = {
  shift: yes("through the runtime socket, without a reload"),
  restart: yes("starts with its last map and server states"),
  fence: yes("sessions to a fenced or forbidden region are closed"),
  modes: partly("supports rw, ro and off; static is treated as off, and returns 503"),
  repeat: partly("retries idempotent requests three times, without a retry budget"),
  breaker: partly("health checks every 500 ms (fewer beyond 200 targets): down after three, up after two"),
  hold: no("while the primary changes, requests get the service's own 503"),
  weights: no("the first target that is up gets all requests"),
  choice: no("uses the order of the routing table, and ignores the service's balance settings"),
  limits: no(
    "holdfast config validate refuses a Router together with per-request sovereignty limits, because HAProxy would ignore them",
  ),
  classes: no(
    "no load shedding; only the mode of a degradation level applies, and HAProxy uses its own queue and limits",
  ),
  stale: no("503 when every target is unhealthy"),
  tcp: no("SQL clients connect through a Holdfast edge or gate"),
  gates: no("an Edge in the region runs the gates"),
};
