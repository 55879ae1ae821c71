/** The routes of alerts. */
import { z } from "zod";
import { silenceMaxMs } from "../../core/model/review/silence.ts";
import { by, line, millis, text, writeRoute } from "../../runtime/routes.ts";

const actorBodySchema = z.strictObject({ by });

const name = text.regex(/^[\w.-]{1,100}$/).optional();
const scope = { service: name, dataStore: name, region: name, code: name };
export const silenceSchema = z.looseObject({ ...scope, by: text, why: text, until: millis });

export const alertRoutes = {
  silence: {
    ...writeRoute,
    path: "/v1/silences",
    responseSchema: null,
    summary: "Stop the notifications for a scope for a limited time, or end that silence",
    needs: ["silence"],
    requestSchema: z.strictObject({
      ...scope,
      by,
      why: line.trim().min(1).max(1000),
      forMs: z.int().min(0).max(silenceMaxMs).describe("0 ends the silence"),
    }),
    answers: {
      204: "accepted",
      409: "an unknown name, no such silence, an agent is too old, or the control store did not save it",
      422: "not a valid request",
    },
  },
  acknowledge: {
    ...writeRoute,
    path: "/v1/alarm/acknowledge",
    responseSchema: null,
    summary: "Acknowledge the open alert, so that other operators know that you are handling it",
    needs: ["acknowledge"],
    requestSchema: actorBodySchema,
    answers: {
      204: "accepted",
      409: "there is no open alert, or the acknowledgement could not be saved to the control store",
    },
  },
  tryNotifier: {
    ...writeRoute,
    path: "/v1/notifiers/:id/try",
    responseSchema: null,
    summary: "Send a test notification to a notifier",
    needs: ["acknowledge"],
    requestSchema: actorBodySchema,
    answers: {
      204: "the receiver accepted the notification",
      404: "no such notifier",
      409: "the notification was not delivered; the response gives the reason",
    },
  },
} as const;
