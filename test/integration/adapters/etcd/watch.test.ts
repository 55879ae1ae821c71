/** The watch on an etcd that ignores early progress requests, as etcd does since 3.6.2; Debian's is older. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { test } from "node:test";
import { connectNodeAdapter } from "@connectrpc/connect-node";
import { openEtcdStore } from "../../../../src/adapters/etcd/etcd.ts";
import { KV, Maintenance, Watch } from "../../../../src/adapters/etcd/generated/etcd_pb.js";

const header = { clusterId: 1n, revision: 7n };

test("an idle watch still reports progress", async () => {
  await using etcd = await startQuietEtcd();
  const store = await openEtcdStore({ endpoints: [etcd.url], topology: "t" });
  try {
    const events = store.watch("", Number(header.revision), AbortSignal.timeout(5000));
    const first = await events[Symbol.asyncIterator]().next();
    assert.deepEqual(first.value, { kind: "progress", revision: 7 });
  } finally {
    await store.close();
  }
});

/** Its last write has revision 7. */
async function startQuietEtcd(): Promise<AsyncDisposable & { readonly url: string }> {
  const handler = connectNodeAdapter({
    routes: (router) => {
      router.service(Maintenance, { status: () => ({ header, leader: 1n }) });
      router.service(KV, { range: () => ({ header, kvs: [{ value: new TextEncoder().encode("1") }] }) });
      router.service(Watch, {
        async *watch(requests) {
          let from = 0n;
          let asked = 0;
          for await (const { requestUnion } of requests) {
            if (requestUnion.case === "createRequest") {
              from = requestUnion.value.startRevision;
              yield { header, created: true };
            } else if (requestUnion.case === "progressRequest") {
              asked += 1;
              // The same holds for a watch that is still catching up, which etcd advances every 100 ms.
              if (1 < asked && from <= header.revision) yield { header };
            }
          }
        },
      });
    },
  });
  const server = createServer(handler).listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${(server.address() as { port: number }).port}`,
    async [Symbol.asyncDispose]() {
      const closed = once(server, "close");
      server.close();
      await closed;
    },
  };
}
