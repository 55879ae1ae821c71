# The load is what the service can take with two sessions an instance, for a whole minute of slow commits.
name: disk-slow-at-primary
about: >
  The disk of the primary's member takes up to 2 s for each operation, under write load: writes are acknowledged late, and after a minute
  the primary moves to a region with a faster disk. Nothing is lost.
load: { ordersPerSecond: 2, readsPerSecond: 10 }
faults:
  - { fault: disk-slow, at: primary, upTo: 2s, for: 100s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 15s
  logSays: the storage of \S+ takes \d+ ms to sync
