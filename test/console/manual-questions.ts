/** Questions of an operator on call, and the entry for each (model-labelled). An entry without an anchor is any section of its page. */

export const tuningQuestions: Readonly<Record<string, string>> = {
  "how do I silence an alert?": "guide/alerting.html#silence-alerts",
  "how long does a failover take?": "guide/failover-and-switchover.html#how-long-a-failover-takes",
  "the primary is down and nothing is failing over, why?":
    "guide/troubleshooting.html#diagnose-a-blocked-failover",
  "someone dropped a table, how do I get it back?": "guide/point-in-time-recovery.html#restore-tables",
  "my standby won't rejoin": "guide/troubleshooting.html#a-standby-does-not-rejoin",
  "how do I replace a dead host?": "guide/add-a-region.html#replace-a-lost-host",
  "we lost etcd, what now?": "guide/etcd-recovery.html#",
  "how do I rotate the app's database password?": "guide/tls.html#rotate-the-application-password",
  "how do I evacuate a region?": "guide/runbooks.html#",
  "how do I cancel a running operation?": "guide/maintenance.html#cancel-an-operation",
  "the edge is returning 503 errors": "guide/troubleshooting.html#http-errors-from-an-edge",
  "the primary keeps failing over again and again": "guide/troubleshooting.html#repeated-failovers",
  "how do I check that the backups are good?": "guide/backups.html#verify-the-archive",
  "how do I start everything after a power outage?": "guide/etcd-recovery.html#a-cold-start",
  "send alerts to PagerDuty": "guide/alerting.html#",
  "who ran this command?": "guide/authentication.html#audit-log",
  "how do I drain traffic from a region?": "guide/maintenance.html#drain-traffic-only",
  "how do I upgrade Holdfast without downtime?": "guide/upgrades.html#rolling-upgrade-of-holdfast",
  "how much error budget is left?": "guide/alerting.html#the-error-budget",
  "how do I override a change freeze?": "guide/authentication.html#guardrails-and-change-freezes",
  "how do I acknowledge a page?": "guide/alerting.html#acknowledge-an-alert",
  "how do I switch the primary back after a failover?":
    "guide/failover-and-switchover.html#switchover-and-failback",
  "how can I force a failover and accept losing data?":
    "guide/troubleshooting.html#force-a-failover-with-data-loss",
  "restore the database to a point in time": "guide/point-in-time-recovery.html#",
  "why is the replica lagging?": "guide/troubleshooting.html#replication-lag",
  "how do I take a host down for maintenance?": "guide/maintenance.html#",
  "the certificates have expired": "guide/tls.html#expired-certificates",
  "SSO is down and I can't log in": "guide/authentication.html#break-glass-access",
  "can I recover the writes we lost in the failover?":
    "guide/failover-and-switchover.html#recover-writes-lost-in-a-failover",
  "how do I roll back a config change?": "guide/configuration.html#confirm-or-roll-back",
  "how do I disable overload protection?": "guide/overload.html#turn-overload-protection-off",
  "I think the data is corrupted": "guide/troubleshooting.html#data-corruption",
  "the backup bucket is unreachable": "guide/backups.html#when-a-destination-fails",
  "the clock on one host is wrong": "guide/etcd-recovery.html#a-wrong-clock",
  "where are the logs?": "guide/monitoring.html#logs",
  "how do I write a postmortem?": "guide/monitoring.html#incident-reviews-and-postmortems",
  "why was my SQL connection closed?": "guide/sql-connections.html#why-a-session-was-closed",
  "a key leaked, how do I revoke its certificate?": "guide/tls.html#revoke-a-certificate",
  "can I just reboot a server?": "guide/maintenance.html#reboot-without-maintenance",
  "what does the status output mean?": "guide/troubleshooting.html#read-the-status",
  "the disk on the primary is almost full": "guide/pages.html#disk",
  "postgres says too many connections": "guide/troubleshooting.html#warnings-under-a-member",
  "a bad migration wrecked the data, how do I rewind the whole database?":
    "guide/point-in-time-recovery.html#restore-in-place",
  "all our database servers are gone, how do I rebuild from backup?":
    "guide/point-in-time-recovery.html#recover-from-the-loss-of-all-members",
  "two of our three regions are down for good": "guide/etcd-recovery.html#continue-on-the-survivors",
  "how do I move the primary to another region?":
    "guide/failover-and-switchover.html#switchover-and-failback",
  "how do I turn off automatic failover?": "guide/failover-and-switchover.html#failover-modes",
  "how do I increase max_connections?": "guide/dba-tasks.html#settings",
  "how do I get a psql shell as superuser?": "guide/dba-tasks.html#everyday",
  "etcd is running out of space": "guide/manual-installation.html#size-and-defragmentation",
  "one of our servers was hacked": "guide/tls.html#compromised-host",
  "how do I give a new colleague access?": "guide/authentication.html#",
  "which firewall ports need to be open?": "reference/hosts.html#ports",
  "a runbook is stuck on a failed step": "guide/runbooks.html#how-a-plan-runs",
  "traffic spike, how do I shed load?": "guide/overload.html#graceful-degradation-and-load-shedding",
  "debezium stopped after the failover": "guide/dba-tasks.html#change-data-capture-and-logical-replication",
  "how do I apply a postgres security patch?": "guide/upgrades.html#minor-upgrade-of-postgresql",
  "will a switchover kill my long running query?": "guide/failover-and-switchover.html#long-running-sql",
  "one region is throwing errors but still gets traffic": "guide/traffic-failover.html#when-traffic-stays",
  "could we have two primaries at the same time?": "concepts/failover.html#fencing-and-split-brain",
  "the failover is waiting for approval, what do I type?": "guide/troubleshooting.html#approval-or-policy",
  "inserts are blocked because the async replica is too far behind":
    "guide/replication.html#when-the-remote-standby-is-lost-or-lags",
  "the old datacenter is back online, how do I rejoin its machines?":
    "guide/etcd-recovery.html#bring-the-lost-hosts-back",
  "not enough disk space to re-clone the standby":
    "guide/replication.html#a-clone-on-a-disk-that-is-over-half-full",
  "the weekly restore test failed": "guide/backups.html#when-the-archive-is-damaged",
  "I need to look at yesterday's data without touching production":
    "guide/point-in-time-recovery.html#restore-a-copy",
  "our Let's Encrypt cert didn't renew": "guide/load-balancing.html#lets-encrypt-and-acme",
  "how do I clear the edge cache?": "reference/edge.html#caching",
  "database CPU is at 100 percent, should I fail over?": "guide/pages.html#saturated",
  "how do I add another read replica host?": "guide/add-a-region.html#add-a-host",
  "the command says it needs a second person": "guide/authentication.html#two-person-approval",
  "my ssh session dropped in the middle of a switchover": "guide/maintenance.html#after-a-lost-connection",
  "my edits to postgresql.conf keep disappearing": "guide/dba-tasks.html#manual-edits",
  "how do I abort the drill that is running?": "guide/drills.html#live-drills",
  "can we keep serving reads while there is no primary?":
    "guide/read-replicas.html#read-only-service-without-a-primary",
  "the postgres 18 upgrade went wrong, can I go back?": "guide/upgrades.html#roll-back-a-major-upgrade",
  "the agent won't start because a disk isn't mounted": "guide/etcd-recovery.html#a-missing-volume",
  "how do I open the web dashboard?": "guide/monitoring.html#web-console",
  "users don't see what they just saved": "guide/read-replicas.html#in-a-web-application",
  "the auditors want a report of last year's outages": "guide/authentication.html#compliance-evidence",
  "all our websocket clients got kicked off": "guide/load-balancing.html#websockets-and-server-sent-events",
  "this database has no backups, how do I turn them on?": "guide/backups.html#backups-and-wal-archiving",
  "the volume hung for a few seconds and the primary got moved":
    "guide/failover-and-switchover.html#failover-on-stalled-slow-or-full-storage",
  "some customers are still hitting the IP of the region that went down":
    "guide/dns-failover.html#failover-time",
  "people lose their shopping cart session when requests land on another instance":
    "guide/load-balancing.html#sticky-sessions",
  "what address should the app use to reach postgres?": "guide/sql-connections.html#sql-connections-pooling",
  "I want a fresh backup before a risky change": "guide/backups.html#schedule-and-retention",
  "config apply exits with 5 and shows a diff I didn't make":
    "guide/configuration.html#two-users-edit-at-once",
  "the VM came up with a new IP and the others can't reach it": "guide/etcd-recovery.html#a-changed-address",
  "which systemd service runs postgres?": "guide/manual-installation.html#processes-and-systemd-units",
  "sudo -u postgres psql doesn't work here": "guide/dba-tasks.html#everyday",
  "one app server is misbehaving, how do I pull it from the pool?":
    "guide/load-balancing.html#restart-or-remove-an-instance",
  "how can I sanity check the data on the new primary?": "guide/runbooks.html#data-checks",
  "I need a list of the requests that failed with their paths and status codes":
    "reference/edge.html#access-log",
  "our main site burned down and the second one only serves reads":
    "guide/choose-a-layout.html#after-the-loss-of-the-home-region",
  "somebody booted a copy of the standby's VM": "guide/etcd-recovery.html#a-cloned-host",
  "the job queue stalled for three seconds right after the failover":
    "concepts/failover.html#locks-in-a-failover",
  "west can't talk to east, but both reach north":
    "guide/traffic-failover.html#when-a-link-or-a-region-fails",
  "holdfast join rejects my token": "guide/installation.html#5-join-the-other-hosts",
  "which role do I need to run a switchover?": "guide/authentication.html#role-based-access-control",
};

/** The ranking, the headings and `topics.txt` must not be tuned on these. Their author had seen only the manual's headings. */
export const heldOutQuestions: Readonly<Record<string, string>> = {
  "primary disk is at 95% what do I do": "guide/pages.html#disk",
  "primary is dead but nothing got promoted": "guide/troubleshooting.html#diagnose-a-blocked-failover",
  "someone dropped a table, get it back": "guide/point-in-time-recovery.html#restore-tables",
  "mute the pager for an hour": "guide/alerting.html#silence-alerts",
  "need to reboot a server for kernel patches": "guide/maintenance.html",
  "move the primary back to the original region":
    "guide/failover-and-switchover.html#switchover-and-failback",
  "replica is falling behind": "guide/troubleshooting.html#replication-lag",
  "okta is down and I can't log in": "guide/authentication.html#break-glass-access",
  "certs expired and the agents can't talk to each other": "guide/tls.html#expired-certificates",
  "datacenter lost power, everything came back but db won't start":
    "guide/etcd-recovery.html#after-a-power-cut",
  "app db password leaked, how to change it": "guide/tls.html#rotate-the-application-password",
  "wal uploads to s3 are failing": "guide/pages.html#archive",
  "undo the config change I just applied": "guide/configuration.html#confirm-or-roll-back",
  "kill a stuck query": "guide/sql-connections.html#cancel-a-query",
  "users are getting 503s": "guide/troubleshooting.html#http-errors-from-an-edge",
  "which firewall ports need to be open": "reference/hosts.html#ports",
  "old primary won't come back as a standby": "guide/troubleshooting.html#a-standby-does-not-rejoin",
  "two of three etcd nodes are gone for good": "guide/etcd-recovery.html",
  "raise max_connections": "guide/dba-tasks.html#settings",
  "did we lose any transactions in the failover and can I get them back":
    "guide/failover-and-switchover.html#recover-writes-lost-in-a-failover",
};
