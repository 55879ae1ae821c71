/**
 * Delays small writes until the event loop has handled the other sockets that are readable now. Nothing waits for a timer.
 *
 * Writes that follow each other wake their readers less often, and the kernel's code and ours displace each other less in the CPU's caches.
 */

/**
 * The maximum number of writes per batch. Larger batches leave peers idle while the edge fills them, and smaller ones cost
 * more CPU time per request.
 */
const batchMax = 16;

interface Writer {
  flush(): void;
}

let batch: Writer[] = [];
let isScheduled = false;

export function flushSoon(writer: Writer): void {
  if (batchMax <= batch.length) flushAll();
  batch.push(writer);
  if (isScheduled) return;
  isScheduled = true;
  setImmediate(flushScheduled);
}

function flushScheduled(): void {
  isScheduled = false;
  flushAll();
}

function flushAll(): void {
  const due = batch;
  batch = [];
  for (const writer of due) writer.flush();
}
