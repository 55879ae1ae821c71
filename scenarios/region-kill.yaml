# Checks P1.
name: region-kill
about: >
  Every process of the primary's region is killed at once, the member of etcd too; after 10 s the region comes back.
faults:
  - { fault: region-kill, at: primary, for: 10s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
