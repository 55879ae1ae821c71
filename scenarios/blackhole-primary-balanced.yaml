# Checks P1.
name: blackhole-primary-balanced
about: >
  The region of the primary vanishes without a word, with the profile balanced.
topology: { profile: balanced }
etcdLeader: standby
faults:
  - { fault: blackhole, at: primary, for: 20s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 8s
  oldPrimaryAcksMax: 4800ms
