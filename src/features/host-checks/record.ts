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
});
