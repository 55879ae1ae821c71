# No failover can help, so the agents can only report it.
name: service-down-everywhere
about: >
  The service stops in every region, as after a bad release. The primary stays, and status and the incident report the failed requests.
links: { delay: 40ms }
faults:
  - { fault: process-kill, at: primary, process: service, for: 30s }
  - { fault: process-kill, at: standby, process: service, for: 30s }
  - { fault: process-kill, at: other-standby, process: service, for: 30s }
topology: { profile: balanced }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 45s
  safeFailedMax: 1800
