# P3: a restarted agent does not know the age of unreplicated writes.
name: agent-killed-asynchronous
about: >
  The primary's agent is killed beside asynchronous data, and is back in a moment: writes are held until a copy has what was
  there, and nobody takes over.
topology: { profile: balanced, replication: asynchronous, rpo: 2s }
faults:
  - { fault: process-kill, at: primary, process: agent, for: 8s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
