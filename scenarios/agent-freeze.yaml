name: agent-freeze
about: >
  The primary's agent stands still for 12 s: its fencer ends PostgreSQL in time; when it wakes it has nothing to lead.
faults:
  - { fault: pause, at: primary, process: agent, for: 12s }
expect:
  promotion: required
  leaderChangesMax: 1
  writeGapMax: 3s
  oldPrimaryAcksMax: 1500ms
