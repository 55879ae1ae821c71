# promtool test rules monitoring/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 5s
tests:
  # A failover of five seconds wakes nobody; a data store without a primary for longer does.
  - interval: 5s
    input_series:
      - series: 'holdfast_has_primary{data_store="orders", instance="a"}'
        values: "1 0 1 1 1 0 0 0 0 0"
      - series: 'holdfast_has_primary{data_store="orders", instance="b"}'
        values: "1 0 1 1 1 0 0 0 0 0"
    alert_rule_test:
      - { eval_time: 10s, alertname: HoldfastWritesStopped }
      - eval_time: 40s
        alertname: HoldfastWritesStopped
        exp_alerts:
          - exp_labels: { severity: critical, data_store: orders }
            exp_annotations:
              summary: "orders has no primary: writes wait or fail"
              description: "holdfast status says why no member takes over, and what to do."
  # The pause of a major upgrade.
  - interval: 5s
    input_series:
      - { series: 'holdfast_has_primary{data_store="orders"}', values: "1 0 0 0 0 0" }
      - { series: 'holdfast_planned_pause{data_store="orders"}', values: "0 1 1 1 1 1" }
    alert_rule_test:
      - { eval_time: 25s, alertname: HoldfastWritesStopped }
  # Commits that wait for longer than a failover takes.
  - interval: 5s
    input_series:
      - series: 'holdfast_commit_wait_seconds{data_store="orders", instance="a"}'
        values: "0 5 10 15 20 25"
    alert_rule_test:
      - { eval_time: 15s, alertname: HoldfastCommitsBlocked }
      - eval_time: 25s
        alertname: HoldfastCommitsBlocked
        exp_alerts:
          - exp_labels: { severity: critical, data_store: orders }
            exp_annotations:
              summary: "commits of orders do not complete"
              description: "holdfast status says what they wait for, and why the primary stays."
  # An agent that is cut off sees everybody silent; the others know better.
  - interval: 5s
    input_series:
      - series: 'holdfast_region_agent_alive{region="east", instance="west"}'
        values: "0x20"
      - series: 'holdfast_region_agent_alive{region="east", instance="east"}'
        values: "1x20"
      - series: 'holdfast_region_agent_alive{region="west", instance="west"}'
        values: "1x20"
      - series: 'holdfast_region_agent_alive{region="west", instance="east"}'
        values: "0x20"
      - series: 'holdfast_region_agent_alive{region="west", instance="central"}'
        values: "0x20"
      - series: 'holdfast_region_agent_alive{region="east", instance="central"}'
        values: "1x20"
    alert_rule_test:
      - eval_time: 1m
        alertname: HoldfastRegionSilent
        exp_alerts:
          - exp_labels: { severity: critical, region: west }
            exp_annotations:
              summary: "the agent of west is silent"
              description: "Customers are served from elsewhere; the next fault may not be survived."
  - interval: 1m
    input_series:
      - series: 'holdfast_member_disk_free_ratio{member="pg-west"}'
        values: "0.5 0.09 0.08 0.08 0.08"
    alert_rule_test:
      - { eval_time: 1m, alertname: HoldfastDiskNearlyFull }
      - eval_time: 4m
        alertname: HoldfastDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: critical, member: pg-west }
            exp_annotations: { summary: "pg-west has 8% of its disk left" }
  - interval: 1m
    input_series:
      - series: 'holdfast_member_connections_ratio{member="pg-west"}'
        values: "0.5 0.95 0.95 0.95 0.95"
    alert_rule_test:
      - { eval_time: 2m, alertname: HoldfastConnectionsNearlyTaken }
      - eval_time: 4m
        alertname: HoldfastConnectionsNearlyTaken
        exp_alerts:
          - exp_labels: { severity: warning, member: pg-west }
            exp_annotations: { summary: "95% of the connections of pg-west are taken" }
  - interval: 1m
    input_series:
      - series: 'holdfast_revocation_list_late{authority="Issuing CA 1", instance="west"}'
        values: "0 0 1x30"
    alert_rule_test:
      - { eval_time: 5m, alertname: HoldfastRevocationListEnds }
      - eval_time: 20m
        alertname: HoldfastRevocationListEnds
        exp_alerts:
          - exp_labels: { severity: warning, authority: Issuing CA 1 }
            exp_annotations:
              summary: "the list of revoked certificates of Issuing CA 1 ends soon, and then no new connection between processes is accepted"
              description: "Put the CA's newest revocation list into trust/revoked.pem on each host."
  # Two agents tell of the same certificate.
  - interval: 1m
    input_series:
      - series: 'holdfast_certificate_not_after_seconds{process="agent west", instance="west"}'
        values: "700000x300"
      - series: 'holdfast_certificate_not_after_seconds{process="agent west", instance="east"}'
        values: "700000x300"
    alert_rule_test:
      - { eval_time: 30m, alertname: HoldfastProcessCertificateEnds }
      - eval_time: 4h
        alertname: HoldfastProcessCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, process: agent west }
            exp_annotations:
              summary: "the certificate of agent west was not renewed and ends in 7d 22h 26m 40s; the process itself lives"
