# Checks P1, P3 and P4.
name: blackhole-primary
about: >
  The region of the primary vanishes without a word, under write load; etcd is led from elsewhere.
  Clients inside keep asking it all the while.
etcdLeader: standby
faults:
  - { fault: blackhole, at: primary, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1400ms
