/** A reload retries a failed ACME order, also when it arrives during a check. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CertificateOrders } from "../../src/edge/acme/orders.ts";
import { Metrics } from "../../src/edge/telemetry/metrics.ts";
import { folder, until } from "./parts/edges.ts";
import { hearLog } from "./parts/hear-log.ts";

test("several reloads during a failing ACME order cause exactly one more attempt", async () => {
  using state = folder();
  const { complaints } = hearLog();
  let attempts = 0;
  const acme = {
    directory: "https://ca.example/directory",
    names: ["shop.example.com"],
    // Each attempt reads this once, and fails before it connects to the CA.
    get authorityFile(): string {
      if (++attempts === 1) for (let reload = 0; reload < 3; reload++) orders.retry();
      throw new Error("the attempt fails");
    },
  };
  const listen = { host: "127.0.0.1", port: 443 };
  const tls = { certificates: [], minVersion: "TLSv1.2", reloadEveryMs: 1000, acme, listen } as const;
  const config = { stateDir: state.path, tls, acmeAccount: "unused" };
  const orders: CertificateOrders = new CertificateOrders(config, new Metrics(), async () => null);
  try {
    await orders.start();
    await until(() => complaints.length === 2, "the second attempt has failed");
  } finally {
    await orders.close();
  }
  assert.equal(attempts, 2);
});
