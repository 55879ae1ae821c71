/** The routes with which agents keep standbys warm. */
import { z } from "zod";
import { text, writeRoute } from "../../runtime/routes.ts";

export const warmingRoutes = {
  hotPages: {
    ...writeRoute,
    path: "/v1/peer/hot-pages",
    responseSchema: z.array(
      z.looseObject({
        path: z.string(),
        chunks: z.string().describe("a bitmap of 256 KiB chunks, in base64"),
      }),
    ),
    summary: "A standby's agent reads which parts of its files the primary uses",
    needs: ["process"],
    requestSchema: z.looseObject({ member: text }),
    answers: { 200: "the files, the busiest first", 422: "not a valid request" },
  },
  topUpCache: {
    ...writeRoute,
    path: "/v1/peer/top-up-cache",
    responseSchema: z.looseObject({ isDone: z.boolean() }),
    summary: "The primary's agent lets the target of a switchover load those parts at full speed",
    needs: ["process"],
    requestSchema: z.looseObject({ member: text, request: text }),
    answers: { 200: "whether the target has loaded them", 422: "not a valid request" },
  },
} as const;
