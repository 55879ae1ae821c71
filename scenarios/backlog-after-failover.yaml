name: backlog-after-failover
about: A distant region is lost under load, while clients retry each second. The service must catch up on the backlog.
topology: { profile: balanced }
links: { delay: 35ms }
load: { ordersPerSecond: 30, readsPerSecond: 30 }
etcdLeader: standby
faults:
  - { fault: blackhole, at: primary, for: 15s }
expect: { promotion: required, leaderChangesMax: 1, writeGapMax: 12s }
