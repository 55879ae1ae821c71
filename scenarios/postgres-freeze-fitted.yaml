# Every edge survives, and every abandoned try has waited long enough to count. This makes the check of the incident's count exact.
name: postgres-freeze-fitted
about: >
  The primary's PostgreSQL hangs, with the default lease. The incident counts the requests that clients abandoned.
topology: { profile: fitted }
links: { delay: 40ms }
load: { ordersPerSecond: 10, readsPerSecond: 10, attemptTimeoutMs: 2000 }
faults:
  - { fault: pause, at: primary, process: postgres, for: 15s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 10s
