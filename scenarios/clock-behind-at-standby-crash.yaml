# A member with a wrong wall clock may still take over.
name: clock-behind-at-standby-crash
about: >
  Two of three regions are an hour behind when PostgreSQL of the primary is killed: one of them takes over as soon as ever.
faults:
  - { fault: clock-wrong, at: standby, by: -1h, for: 20s }
  - { fault: clock-wrong, at: other-standby, by: -1h, for: 20s }
  - { fault: primary-crash, at: primary, after: 5s, for: 3s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 1s
