# Agents restart one by one with a new file, the primary's last. The first one finds the error.
name: topology-broken
about: >
  A topology with a mistake is put in place, and a standby's agent restarted with it: nothing of it is applied, the agent
  goes on with the last that worked, and nobody is promoted.
faults:
  - { fault: topology-broken, at: standby, for: 15s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 1500ms
