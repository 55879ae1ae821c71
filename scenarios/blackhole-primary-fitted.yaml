# Checks P1, P3 and P4 after an hour without stalls.
name: blackhole-primary-fitted
about: >
  The region of the primary vanishes without a word, under write load, with a fitted lease. Its agents have been late by
  at most 30 ms in the hour before.
topology: { profile: fitted, delays: 30ms }
etcdLeader: standby
faults:
  - { fault: blackhole, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
