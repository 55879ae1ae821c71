/** When a watch gives up on its endpoint. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Clients } from "../../../src/adapters/etcd/connections.ts";
import { WatchStream } from "../../../src/adapters/etcd/stream.ts";

const never = new AbortController().signal;
const range = { key: new Uint8Array(), rangeEnd: new Uint8Array() };

function streamOf(respond: Promise<unknown>): WatchStream {
  async function* watch() {
    await respond;
    yield { events: [] };
  }
  return new WatchStream({ watch: { watch } } as unknown as Clients, {}, range, 1, never);
}

test("a stall of this process does not count against the endpoint", async () => {
  const response = Promise.withResolvers<void>();
  using stream = streamOf(response.promise);
  const next = stream.next(700, never);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 750);
  await sleep(50);
  response.resolve();
  assert.deepEqual(await next, { events: [] });
});

test("an endpoint that sends nothing fails the stream", async () => {
  using stream = streamOf(new Promise(() => {}));
  await assert.rejects(stream.next(150, never), /does not respond/);
});
