# No commit waits for another region, so only the lease, gate and fencer stop the old primary.
name: blackhole-primary-asynchronous
about: >
  The region of the primary vanishes, and its data is replicated asynchronously: it could go on acknowledging to its own
  clients for ever, and must not. What it acknowledged within the RPO may be lost, and is listed.
topology: { replication: asynchronous, rpo: 2s }
etcdLeader: standby
faults:
  - { fault: blackhole, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
  # 40 + 20 orders a second inside the region's reach, for the 2 s of the RPO.
  lostMax: 120
