# P7 and LEASE-6: no member is promoted, and the other agents extend the lease.
name: etcd-down
about: >
  Every member of etcd is killed and stays away for a minute. Traffic goes on, nobody is promoted, the status says so.
faults:
  - { fault: store-kill, for: 60s }
expect:
  promotion: forbidden
  leaderChangesMax: 0
  writeGapMax: 3s
  # A store that has not answered for 10 s or longer.
  statusSays: '"storeSeenMsAgo":[0-9]{5}'
