# Tests of the alert rules on a cluster of three hosts, for `promtool test rules`.
rule_files: [../../docs/monitoring/alerts.yaml]
evaluation_interval: 10s
tests:
  - name: all is well
    interval: 10s
    input_series:
      - {series: 'up{job="cierzo", instance="node1"}', values: '1x60'}
      - {series: 'cierzo_leader{instance="node1"}', values: '1x60'}
      - {series: 'cierzo_leader{instance="node2"}', values: '0x60'}
      - {series: 'cierzo_leader_known{instance="node2"}', values: '1x60'}
      - {series: 'cierzo_hosts{instance="node1", state="lost"}', values: '0x60'}
      - {series: 'cierzo_guard_up{instance="node1"}', values: '1x60'}
      - {series: 'cierzo_host_lease_remaining_min_seconds{instance="node1"}', values: '1.8x60'}
    alert_rule_test:
      - {eval_time: 5m, alertname: CierzoNoLeader}
      - {eval_time: 5m, alertname: CierzoHostLost}
      - {eval_time: 5m, alertname: CierzoPermitRunsShort}
  - name: the leader is lost, another leads after a moment
    interval: 10s
    input_series:
      - {series: 'up{job="cierzo", instance="node1"}', values: '1x6 0x60'}
      - {series: 'cierzo_leader{instance="node1"}', values: '1x6 stale'}
      - {series: 'cierzo_leader{instance="node2"}', values: '0x6 1x60'}
      - {series: 'cierzo_hosts{instance="node2", state="lost"}', values: '_x6 1x60'}
    alert_rule_test:
      - {eval_time: 3m, alertname: CierzoNoLeader}
      - eval_time: 3m
        alertname: CierzoHostLost
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "Hosts that are lost: 1"
              description: "What they ran is started elsewhere where there is room. Which, and why: agentctl hosts"
      - eval_time: 3m
        alertname: CierzoAgentAway
        exp_alerts:
          - exp_labels: {severity: warning, job: cierzo, instance: node1}
            exp_annotations:
              summary: The agent of node1 cannot be asked
              description: "There: systemctl status agentd, journalctl -u agentd"
  - name: nobody answers at all
    interval: 10s
    input_series:
      - {series: 'up{job="cierzo", instance="node1"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 2m
        alertname: CierzoNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Nobody leads the cluster
              description: >-
                Nothing is changed, repaired or replaced until a majority of the voters answers. Who is missing:
                agentctl hosts
