# promtool test rules monitoring/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 5s
tests:
  # What several agents page for is one alert, under its own rule if it has one.
  - interval: 5s
    input_series:
      - { series: 'holdfast_alert{code="writes-stopped", subject="orders", urgency="page", instance="a"}', values: "1x4" }
      - { series: 'holdfast_alert{code="writes-stopped", subject="orders", urgency="page", instance="b"}', values: "1x4" }
      - { series: 'holdfast_alert{code="service-failing", subject="web", urgency="page", instance="a"}', values: "1x4" }
    alert_rule_test:
      - eval_time: 10s
        alertname: HoldfastWritesStopped
        exp_alerts:
          - exp_labels: { severity: critical, data_store: orders }
            exp_annotations:
              summary: "orders has no primary: writes wait or fail"
              description: "holdfast status says why no member takes over, and what to do."
      - eval_time: 10s
        alertname: HoldfastUrgentProblem
        exp_alerts:
          - exp_labels: { severity: critical, code: service-failing, subject: web }
            exp_annotations:
              summary: "service-failing: web"
              description: "holdfast status explains the problem, and what to do."
  # Neither the mode approve nor a region in maintenance pages.
  - interval: 5s
    input_series:
      - { series: 'holdfast_has_primary{data_store="orders"}', values: "1x30" }
      - { series: 'holdfast_can_take_over{data_store="orders"}', values: "0x30" }
      - { series: 'holdfast_region_agent_alive{region="east"}', values: "0x30" }
      - { series: 'holdfast_alert{code="region-silent", subject="east", urgency="note"}', values: "1x30" }
    alert_rule_test:
      - { eval_time: 2m, alertname: HoldfastNotProtected }
      - { eval_time: 2m, alertname: HoldfastRegionSilent }
  # All agents are gone.
  - interval: 5s
    input_series:
      - { series: 'holdfast_build_info{instance="a"}', values: "1x10 stale" }
    alert_rule_test:
      - { eval_time: 50s, alertname: HoldfastAbsent }
      - eval_time: 90s
        alertname: HoldfastAbsent
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations:
              summary: "no Holdfast agent responds to Prometheus"
              description: "All regions may be down, and no agent can send an alert."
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
