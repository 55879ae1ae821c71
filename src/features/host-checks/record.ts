/** The records `requirements/STORE` and `host-check/HOST`. Each is rewritten only when it changes. */
import { z } from "zod";

export const dataRequirements = z.object({
  major: z.int().describe("major version of PostgreSQL"),
  extensions: z.array(z.string()),
});

export const hostCheck = z.object({
  host: z.string(),
  majors: z.array(z.int()).describe("installed major versions of PostgreSQL"),
  problems: z.array(
    z.object({
      code: z.string(),
      subject: z.string(),
      severity: z.enum(["error", "warning", "notice", "info"]).catch("warning"),
      text: z.string(),
      advice: z.string(),
    }),
  ),
  resolvers: z
    .array(
      z.object({
        service: z.string(),
        name: z.string(),
        resolver: z.string(),
        publishedMs: z.number().describe("the TTL that Holdfast publishes"),
        ttlMs: z.number().describe("the longest recent TTL in the resolver's responses"),
        keptMs: z.number().describe("how long the resolver returned a region after its last withdrawal"),
      }),
    )
    .optional(),
  kit: z
    .object({ writtenAt: z.number(), lacks: z.array(z.string()) })
    .optional()
    .describe("the last recovery kit that was written on this host, and what a restore would miss in it"),
  suppliers: z
    .array(
      z.object({
        kind: z.string().describe("resolver, gateway, time-server, archive or dependency"),
        name: z.string(),
        of: z.string().optional(),
        device: z.string().optional(),
      }),
    )
    .optional(),
});
