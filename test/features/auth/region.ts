/**
 * Test regions with users and an audit log on one control store, each with its API and files, without
 * PostgreSQL.
 */

import { cpSync, existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import {
  FileAuditCopy,
  openStore,
  recordSignerOf,
  SecretsDirectory,
} from "../../../src/adapters/adapters.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { Guard } from "../../../src/agent/api/access.ts";
import { createApi } from "../../../src/agent/api/api.ts";
import type { Account, Grant, Role, UsersChange } from "../../../src/core/model/access/users.ts";
import { accessStatusOf, createAccess } from "../../../src/features/auth/access.ts";
import { Audit } from "../../../src/features/auth/audit.ts";
import { fetchEarliest } from "../../../src/features/auth/audit-peers.ts";
import { Users } from "../../../src/features/auth/users.ts";
import { readFileIfAny, replaceFileAsync } from "../../../src/host/files/atomic-file.ts";
import type { Store } from "../../../src/ports/store.ts";
import { fakeHandlers } from "../../agent/api/fake-handlers.ts";
import { threeRegions } from "../../agent/three-regions.ts";

export function openSharedStore(root: string): Promise<Store> {
  const store = { kind: "embedded", path: join(root, "store.db") } as const;
  return openStore({ ...threeRegions(), store }, root, 2000);
}

export interface Answer {
  readonly status: number;
  readonly json: Record<string, never> & {
    readonly detail: string;
    readonly code: string;
    readonly token: string;
  };
}

/** `name`: west, central or north. Its files persist, so it can be reopened with the same directory. */
export async function openRegion(root: string, name: string, store: Store, guard?: Guard) {
  const folder = join(root, name);
  const secretsDir = join(folder, "secrets");
  mkdirSync(folder, { recursive: true });
  const first = join(root, "west", "secrets");
  if (name !== "west" && !existsSync(secretsDir)) cpSync(first, secretsDir, { recursive: true });
  const secrets = new SecretsDirectory(secretsDir);
  const clock = { ...systemClock, shift: 0, wall: () => Date.now() + clock.shift };
  const log: string[] = [];
  const say = (_: string, text: string) => void log.push(text);
  const others: Audit[] = [];
  const audit = new Audit({
    region: name,
    store,
    clock,
    log: say,
    storedMax: 20,
    copy: new FileAuditCopy(join(folder, "audit.jsonl")),
    fetchFromPeers: (after) => fetchEarliest(others, after, (other) => other.read(after, 1000)),
  });
  await audit.open();
  const people = new Users({
    store,
    clock,
    log: say,
    signer: recordSignerOf(secrets),
    admin: secrets.admin,
    disk: {
      load: () => readFileIfAny(join(folder, "people.json")),
      save: (text) => replaceFileAsync(join(folder, "people.json"), text),
    },
    breakGlass: { isRevoked: (id) => audit.isBreakGlassRevoked(id), onUsed: () => undefined },
  });
  const access = createAccess({
    region: name,
    topology: threeRegions(),
    people,
    audit,
    clock,
    signingKey: () => secrets.signingKey,
    clientSecret: () => readFileIfAny(join(secretsDir, "login-client-secret"))?.trim() || null,
    state: () => null,
  });
  const handlers = fakeHandlers();
  const api = createApi({
    clock: systemClock,
    handlers,
    token: secrets.token,
    logger: () => undefined,
    access,
    ...(guard && { guard }),
  });
  const ask = async (
    token: string,
    method: string,
    path: string,
    body?: unknown,
    more: Readonly<Record<string, string>> = {},
  ): Promise<Answer> => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json", ...more };
    const init = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) };
    const response = await api.fetch(new Request(`http://agent${path}`, init));
    const text = await response.text();
    const isJson = response.headers.get("content-type")?.includes("json") ?? false;
    return { status: response.status, json: isJson ? JSON.parse(text) : {} };
  };
  /** The response's head, and the body only of an error, because event streams never finish. */
  const look: typeof ask = async (token, method, path, body) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    const init = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) };
    const response = await api.fetch(new Request(`http://agent${path}`, init));
    const isProblem = response.headers.get("content-type")?.includes("problem") ?? false;
    const json = (isProblem ? await response.json() : {}) as Answer["json"];
    if (!isProblem) await response.body?.cancel();
    return { status: response.status, json };
  };
  /** As a browser does. */
  const send = async (
    method: string,
    path: string,
    headers: Readonly<Record<string, string>>,
    body: object | null,
  ): Promise<Response> => {
    const given = Object.entries(headers).filter(([, value]) => value !== "");
    const init = { method, headers: Object.fromEntries(given), body: body && JSON.stringify(body) };
    return await api.fetch(new Request(`http://agent${path}`, init));
  };
  let isDeaf = false;
  const stopping = new AbortController();
  const watching = (async () => {
    for await (const event of store.watch("", 0, stopping.signal)) {
      const records =
        event.kind === "snapshot"
          ? event.records
          : event.kind === "changes"
            ? event.changes.flatMap((change) => (change.kind === "put" ? [change.record] : []))
            : [];
      for (const record of records) {
        people.hear(record);
        if (!isDeaf) audit.receive(record);
      }
      if (event.kind === "snapshot") audit.loaded();
    }
  })();
  return {
    folder,
    secrets,
    clock,
    log,
    audit,
    people,
    handlers,
    ask,
    look,
    send,
    others,
    /** From now on, the watch delivers nothing to the audit log. */
    deafen() {
      isDeaf = true;
    },
    told: () => accessStatusOf({ people, audit, clock }),
    change: (token: string, change: UsersChange) =>
      ask(token, "POST", "/v1/people", { ...change, by: "root" }),
    /** With the shared token of a host. Returns the new token. */
    async add(account: string, role: Role, more: Partial<Grant & Pick<Account, "kind">> = {}) {
      const body = { act: "add", name: account, role, tokenForMs: 3_600_000, by: "root", ...more };
      const { json } = await ask(secrets.token, "POST", "/v1/people", body);
      return json.token;
    },
    async close() {
      stopping.abort();
      await watching;
      await audit.close();
    },
  };
}

export type OpenRegion = Awaited<ReturnType<typeof openRegion>>;
