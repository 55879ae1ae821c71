/** Signed routing tables for tests, with a key pair of their own. */

import { generateKeyPairSync, sign as signBytes } from "node:crypto";
import type { RoutingTable, ServiceRoute, SignedTable, Target } from "../../../src/core/model/routing.ts";
import type { SignedTrust } from "../../../src/core/model/secrets.ts";
import { rulesOf } from "../../../src/core/model/traffic/traffic-failover.ts";
import { digestOf } from "../../../src/core/traffic/accept.ts";
import { sha256, signTable } from "../../../src/edge/table/signature.ts";

const pair = generateKeyPairSync("ed25519");
const privatePem = pair.privateKey.export({ type: "pkcs8", format: "pem" }) as string;
export const keyId = "test-key";
export const keys = {
  [keyId]: pair.publicKey.export({ type: "spki", format: "der" }).toString("base64"),
};
export const adminToken = "a-token-for-tests-only";

export const rules: ServiceRoute["rules"] = {
  holdMaxMs: 8000,
  holdMaxCount: 1000,
  tryTimeoutMs: 500,
  retryBudget: 0.2,
  staleMaxMs: 0,
  ttlMs: 5000,
};

/** For tests in which no attempt should time out, even on a busy machine. */
export const patient: ServiceRoute["rules"] = { ...rules, tryTimeoutMs: 30_000 };

export function target(region: string, port: number, weight = 1): Target {
  return { region, url: `http://127.0.0.1:${port}`, healthPath: "/healthz", weight };
}

/** Unless `more` turns it on, the edge does not compare regions, for which chance would choose the region of a request. */
export function service(targets: readonly Target[], more: Partial<ServiceRoute> = {}): ServiceRoute {
  return {
    mode: "rw",
    dataStores: [],
    targets,
    allow: ["west", "central", "east"],
    rules,
    ...more,
    traffic: { failover: { ...rulesOf({}), enabled: false }, ...more.traffic },
  };
}

export function table(
  generation: number,
  content: Partial<RoutingTable> & Pick<RoutingTable, "services">,
): RoutingTable {
  const draft: RoutingTable = {
    schema: 1,
    topology: "t1",
    epoch: 1,
    generation,
    digest: "",
    digestBefore: "",
    issuedAt: 0,
    issuedBy: "west",
    because: `generation ${generation} of a test`,
    regions: { west: "active", central: "active", east: "standby" },
    stores: {},
    ...content,
  };
  return { ...draft, digest: digestOf(draft, sha256) };
}

/** The agents' notice of certificates and tokens. */
export function sign(trust: string): SignedTrust {
  return { trust, keyId, signature: signBytes(null, Buffer.from(trust), privatePem).toString("base64") };
}

export function signed(unsigned: RoutingTable): SignedTable {
  return signTable(unsigned, keyId, privatePem);
}
