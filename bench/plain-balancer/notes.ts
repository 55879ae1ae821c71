/** A Django site with the replica configuration that the guide shows, and a user with a cookie jar. */
import { readFileSync } from "node:fs";
import { openSession } from "../../src/lab/sql-session.ts";
import type { World } from "../../src/lab/world.ts";
import type { Application } from "./site.ts";

const guide = readFileSync(new URL("../../docs/guide/read-replicas.md", import.meta.url), "utf8");

function guideFile(name: string): string {
  const text = guide.split("```python\n").find((block) => block.startsWith(`# ${name}\n`));
  if (text === undefined) throw new Error(`the guide has no ${name}`);
  return text.slice(0, text.indexOf("```"));
}

/** The service `cookie` has `readYourWrites`, and `no-cookie` differs only in that. */
export function notesApp(options: {
  queries: number;
  workMs: number;
  gunicornFlags: readonly string[];
  services?: object;
}): Application {
  return {
    module: "notes",
    gunicornFlags: options.gunicornFlags,
    env: { QUERIES: String(options.queries), WORK_MS: String(options.workMs) },
    files: { "guide_settings.py": guideFile("settings.py"), "replicas.py": guideFile("replicas.py") },
    services: {
      cookie: { balance: { regions: "writes-follow-primary", readYourWrites: true } },
      "no-cookie": { balance: { regions: "writes-follow-primary" } },
      ...options.services,
    },
  };
}

export async function createNotesTable(world: World): Promise<void> {
  const [first] = world.layout.regions;
  await using session = await openSession(
    world.databaseUrl(first?.ports.edgeTcp ?? 0, first?.host),
    10_000,
    10_000,
  );
  await session.query("create table notes (key text primary key)");
}

interface NoteResponse {
  readonly isFound: boolean;
  readonly isFromStandby: boolean;
  /** The region that served it, or null behind HAProxy. */
  readonly region: string | null;
}

/** Returns a function that sends one user's requests. It resolves with null if a request fails. */
export function createUser(service: string) {
  const jar = new Map<string, string>();
  return async (method: "GET" | "POST", origin: string, key: string): Promise<NoteResponse | null> => {
    const headers = jar.size === 0 ? {} : { cookie: [...jar.values()].join("; ") };
    try {
      const response = await fetch(`${origin}/${service}/${key}`, {
        method,
        headers,
        signal: AbortSignal.timeout(60_000),
      });
      for (const text of response.headers.getSetCookie())
        jar.set(text.replace(/=.*/, ""), text.replace(/;.*/, ""));
      const body = await response.text();
      return response.ok ? { ...JSON.parse(body), region: response.headers.get("x-holdfast-region") } : null;
    } catch {
      return null;
    }
  };
}
