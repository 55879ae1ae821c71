/**
 * The parameters of overload protection, grouped by the rules in `concurrency.ts`. A name that ends in `Over` is the number of requests
 * in a moving average. Judge a change with `npm run bench -- overload-worlds`, on seeds that it was not tuned on.
 */
export const parameters = {
  /** The terms that all rules use. */
  terms: {
    /** A response is late beyond this multiple of its route's usual latency, plus `slackMs`. Netflix's concurrency-limits uses 1.5 too. */
    lateFactor: 1.5,
    slackMs: 100,
    /** Just under the common client timeout of 1 s. A client that leaves earlier has usually navigated away, or typed another letter. */
    timeoutMinMs: 900,
    /** A state ends this long after its last cause. With a shorter time, it would end between two bursts. */
    lastsMs: 10_000,
    latencyOver: 32,
    lateOver: 8,
    abandonedOver: 20,
    calmLoadOver: 4096,
  },
  /** OVERLOAD-1 */
  limit: {
    initial: 64,
    /** Enough to fill a typical pool of ten SQL sessions. */
    minAfterFailover: 16,
    /** The lowest load of an instance that many edges share: the time between two requests is then six times their latency. */
    loadMin: 0.15,
    /** One adjustment follows from many responses in a short time, or from a few in a longer one. */
    shortWindow: { ms: 50, samples: 16 },
    longWindow: { ms: 500, samples: 4 },
    /** The largest rise in one adjustment. The fastest responses to a higher load arrive first, so larger steps would overshoot. */
    growth: { open: 2, enforced: 1.5, queued: 1.1 },
    /** Two latencies within this factor count as the same. */
    sameFactor: 1.3,
    /** An abandoned request would have taken at least this multiple of its wait. */
    abandonedFactor: 1.2,
    /** A prompt route that takes less than this share of the mean latency passes the queue, and would only raise the limit. */
    negligibleShare: 1 / 8,
  },
  /** OVERLOAD-1. A lower target leaves workers idle if the service has become slower, and a higher one delays its users. */
  target: {
    /** A multiple of the usual latency plus a time, while the limit is open and while it is enforced. */
    openFactor: 1.8,
    openPlusMs: 5,
    enforcedFactor: 5,
    enforcedPlusMs: 500,
    /** The enforced target is at least this multiple, whatever the clients' timeout. */
    factorMin: 1.3,
    /** The largest share of the clients' timeout. It falls to `shareMin` as `timeoutsMax` of the admitted requests time out. */
    shareMax: 0.5,
    shareMin: 0.35,
    timeoutsMax: 0.1,
  },
  /** OVERLOAD-2. A lower threshold limits more services that are only slow, and a higher one lets a queue grow for longer. */
  queue: {
    shortPeriod: { ms: 400, samples: 12 },
    longPeriod: { ms: 1200, samples: 3 },
    /** The share of late requests from which there may be a queue, and from which an enforced instance has no capacity to spare. */
    lateShare: 0.7,
    saturatedShare: 0.3,
    promptRateOverMs: 20_000,
    /** The growth of the load, in standard deviations, that shows a queue. A delay below `delayMinMs` harms no client that stays. */
    loadDeviations: 3,
    delayMinMs: 500,
    /** Without growth, this share of the clients must give up, at this multiple of the calm load. */
    abandonedShare: 0.1,
    calmLoadFactor: 1.5,
    abandonedDeviations: 2,
    /** After this time without a queue, the higher latency is the usual one. */
    steadyAfterMs: 8000,
    /** The other edges follow a detection within this time. */
    sharedForMs: 3000,
  },
  /** OVERLOAD-3 */
  abandoned: {
    /** One in this many keeps its connection, up to `openMax`. A service that cancels abandoned requests cannot drop those. */
    openEvery: 4,
    openMax: 512,
    backoff: { minMs: 500, maxMs: 10_000 },
    /** A longer time covers longer stalls, and keeps the places of requests that hang for as long. */
    silenceMaxMs: 30_000,
  },
  /** OVERLOAD-4 */
  overload: {
    countedOverMs: 2000,
    /** An overload begins when this many clients (three within a second), and this share of all, have given up. */
    gaveUpMin: 2.5,
    gaveUpShare: 0.1,
    /** The weight of a client that leaves before `timeoutMinMs`. Such clients count only if hardly any is served. */
    earlyWeight: 0.1,
    /** It covers a frozen primary until its failover, and the backlog of a failover. */
    refusesAfterMs: 10_000,
    /** A request waits at the edge for this share of its client's spare time, within these bounds. */
    waitShare: 0.5,
    wait: { minMs: 50, maxMs: 2000 },
    /** From `afterMs` since a client last left, one request in `everyMs` waits for `factor` times the timeout. Refusals end at `untilMs`. */
    trial: { afterMs: 10_000, untilMs: 25_000, everyMs: 1000, factor: 1.25 },
  },
  /** OVERLOAD-5. A more eager check ends more limits that a queue needs, and a slower one harms a slow service for longer. */
  benefit: {
    periodMs: 2500,
    /** A limit harms once it has admitted `missingMin` requests fewer than this share of the earlier rate. One period cannot show that. */
    rateShare: 0.45,
    missingMin: 5,
    missingPerPeriod: 3,
    /** Once a limit has met its target, the earlier rate counts as at most this share of the current one. */
    keptShare: 0.5,
    /** A limit misses its target if this share of the clients give up. */
    abandonedShare: 0.25,
    pause: { minMs: 60_000, maxMs: 960_000 },
    /** A pause ends early if the service serves less than this share of `collapseOver` expected responses. */
    collapseShare: 0.3,
    collapseOver: 12,
  },
  /** The usual latencies, and the routes that bypass the queue. */
  routes: {
    /** Most services have a few dozen kinds of request. */
    routesMax: 500,
    /** With fewer responses, a route is judged together with the other rare ones. Some services have a path for each page. */
    samplesMin: 4,
    /** The first responses are the fastest, such as static files, so the rare routes need more before their mean is kept steady. */
    rareSamplesMin: 16,
    /** A queue that grows over minutes must not become the usual latency. */
    learnsOverMs: 60_000,
    /** Five late responses in a row exceed `delayedShare`. */
    lateOver: 4,
    delayedShare: 0.75,
    /** A slower route may overtake by chance, and then flood the instance. */
    exemptBelowMs: 500,
  },
} as const;
