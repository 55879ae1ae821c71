# Clocks keep running, and the region wakes up believing that it is primary.
name: region-freeze
about: >
  Every process of the primary's region stands still for 10 s, and wakes up believing itself primary.
etcdLeader: standby
faults:
  - { fault: pause, at: primary, process: everything, for: 10s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
