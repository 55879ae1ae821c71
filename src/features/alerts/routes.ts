/** The routes of alerts. */
import { z } from "zod";
import { by, writeRoute } from "../../runtime/routes.ts";

const actorBodySchema = z.strictObject({ by });

export const alertRoutes = {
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
