/** The route with which the primary's agent moves following state. */
import { z } from "zod";
import { text, writeRoute } from "../../runtime/routes.ts";

export const followingStateRoutes = {
  refreshCopy: {
    ...writeRoute,
    path: "/v1/peer/refresh-copy",
    responseSchema: z.looseObject({
      role: z.string(),
      lagMs: z.number().nullable(),
      hasPosition: z.boolean(),
      position: z.union([z.string(), z.number()]).optional(),
      received: z.union([z.number(), z.record(z.string(), z.number())]).optional(),
      problem: z.string(),
      setAside: z.string().optional(),
    }),
    summary: "The primary's agent lets the target of a switchover update a copy of following state",
    needs: ["process"],
    requestSchema: z.looseObject({ member: text, name: text }),
    answers: { 200: "the status of the copy", 422: "not a valid request" },
  },
} as const;
