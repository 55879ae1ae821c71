# No failover can help, so the agents can only report it.
name: bad-release
about: >
  Every request fails in every region, while health checks pass. The primary stays, and status and the incident report the failures.
topology: { profile: balanced }
links: { delay: 40ms }
load: { ordersPerSecond: 10, readsPerSecond: 10 }
faults:
  - { fault: region-errors, at: primary, for: 45s }
  - { fault: region-errors, at: standby, for: 45s }
  - { fault: region-errors, at: other-standby, for: 45s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 55s
  safeFailedMax: 1100
  statusSays: service-failing
