# Tests of the alert rules on a cluster of three hosts, for `promtool test rules`.
rule_files: [../../docs/monitoring/alerts.yaml]
evaluation_interval: 10s
tests:
  - name: healthy cluster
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
      - {eval_time: 5m, alertname: CierzoHostLeaseLow}
  - name: a degraded host
    interval: 10s
    input_series:
      - {series: 'cierzo_host_degraded{instance="node1", host="node2", fault="mtu"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 2m
        alertname: CierzoHostDegraded
        exp_alerts:
          - exp_labels: {severity: warning, host: node2}
            exp_annotations:
              summary: "Host node2 is degraded"
              description: "For the part and its measurement, run: agentctl status"
  - name: a failed link, and a host that is down on both links
    interval: 10s
    input_series:
      - {series: 'cierzo_link_up{instance="node1", peer="node2", link="0"}', values: '1x60'}
      - {series: 'cierzo_link_up{instance="node1", peer="node2", link="1"}', values: '1x18 0x42'}
      - {series: 'cierzo_link_up{instance="node1", peer="node3", link="0"}', values: '0x60'}
      - {series: 'cierzo_link_up{instance="node1", peer="node3", link="1"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 3m, alertname: CierzoLinkDown}
      - eval_time: 5m
        alertname: CierzoLinkDown
        exp_alerts:
          - exp_labels: {severity: warning, link: "1"}
            exp_annotations:
              summary: "Cluster link 1 is down between some hosts"
              description: "If their other link fails too, VMs are paused. Find the cable or switch with: agentctl host list"
  - name: leader failover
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
              summary: "Lost hosts: 1"
              description: "Their VMs fail over to hosts with free capacity. See: agentctl host list"
      - eval_time: 3m
        alertname: CierzoAgentDown
        exp_alerts:
          - exp_labels: {severity: warning, job: cierzo, instance: node1}
            exp_annotations:
              summary: "The agent on node1 cannot be scraped"
              description: "On that host, check: systemctl status agentd"
  - name: scrubs
    interval: 10s
    input_series:
      - {series: 'cierzo_disk_scrub_unresolved_blocks{instance="node1", vm="resolved"}', values: '2x6 0x60'}
      - {series: 'cierzo_disk_scrub_unresolved_blocks{instance="node1", vm="rotten"}', values: '2x60'}
      - {series: 'cierzo_disk_suspect_blocks{instance="node1", vm="spread"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 5m
        alertname: CierzoDiskMayBeDamaged
        exp_alerts:
          - exp_labels: {severity: critical, vm: spread}
            exp_annotations:
              summary: "The disk of spread may be damaged"
              description: "A resync has copied blocks that no known write explains. See: agentctl status"
      - eval_time: 5m
        alertname: CierzoDiskCopiesDiffer
        exp_alerts:
          - exp_labels: {severity: critical, vm: rotten}
            exp_annotations:
              summary: "The copies of the disk of rotten differ"
              description: "A scrub could not repair them, and a failover may change the guest's data. See: agentctl disk list"
  - name: replicated disks
    interval: 10s
    input_series:
      - {series: 'cierzo_disk_replication{instance="node1", vm="rebuilt", state="degraded"}', values: '1x3 0x400'}
      - {series: 'cierzo_disk_replication{instance="node1", vm="rebuilt", state="in_sync"}', values: '0x60 1x340'}
      - {series: 'cierzo_disk_replication{instance="node1", vm="alone", state="degraded"}', values: '1x400'}
      - {series: 'cierzo_disk_replication{instance="node1", vm="slow", state="in_sync"}', values: '0x400'}
    alert_rule_test:
      - {eval_time: 30m, alertname: CierzoDiskNotInSync}
      - eval_time: 6m
        alertname: CierzoDiskDegraded
        exp_alerts:
          - exp_labels: {severity: critical, vm: alone}
            exp_annotations:
              summary: "The disk of alone has no replica"
              description: "The VM cannot fail over, and one host has its only current data. For the reason, see: agentctl disk list"
      - eval_time: 62m
        alertname: CierzoDiskNotInSync
        exp_alerts:
          - exp_labels: {severity: warning, vm: slow}
            exp_annotations:
              summary: "The disk of slow has not been in sync for an hour"
              description: "Its sync is slow or keeps failing. See: agentctl describe slow"
  - name: backups
    interval: 1m
    input_series:
      - {series: 'cierzo_backup_interval_seconds{instance="node1", resource="fresh"}', values: '3600x400'}
      - {series: 'cierzo_backup_age_seconds{instance="node1", resource="fresh"}', values: '1800x400'}
      - {series: 'cierzo_backup_verify_interval_seconds{instance="node1", resource="fresh"}', values: '86400x400'}
      - {series: 'cierzo_backup_verified_age_seconds{instance="node1", resource="fresh"}', values: '90000x400'}
      - {series: 'cierzo_backup_interval_seconds{instance="node1", resource="never"}', values: '3600x400'}
      - {series: 'cierzo_backup_failing{instance="node1", resource="never"}', values: '1x400'}
    alert_rule_test:
      - {eval_time: 10m, alertname: CierzoBackupFailing}
      - {eval_time: 390m, alertname: CierzoBackupNotVerified}
      - eval_time: 62m
        alertname: CierzoBackupOverdue
        exp_alerts:
          - exp_labels: {severity: critical, resource: never}
            exp_annotations:
              summary: "never has no recent backup"
              description: "It has missed two backups, or has never had one. See: agentctl job list"
  - name: a cloud does not answer
    interval: 1m
    input_series:
      - {series: 'cierzo_cloud_up{instance="node1", cloud="aws"}', values: '1x5 0x20'}
    alert_rule_test:
      - {eval_time: 12m, alertname: CierzoCloudUnreachable}
      - eval_time: 18m
        alertname: CierzoCloudUnreachable
        exp_alerts:
          - exp_labels: {severity: warning, cloud: aws}
            exp_annotations:
              summary: "Cloud aws has not answered for 10 minutes"
              description: "No instance can be launched or terminated there. See: agentctl cloud list"
  - name: a host fills up
    interval: 1m
    input_series:
      - {series: 'cierzo_disk_size_bytes{instance="node1"}', values: '1000x20'}
      - {series: 'cierzo_disk_free_bytes{instance="node1"}', values: '200x9 10x10'}
    alert_rule_test:
      - {eval_time: 9m, alertname: CierzoDiskSpaceLow}
      - eval_time: 18m
        alertname: CierzoDiskSpaceLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1}
            exp_annotations:
              summary: "node1 is low on space for disks"
              description: "VMs that grow beyond their reservations will be paused. See: agentctl status"
  - name: all agents down
    interval: 10s
    input_series:
      - {series: 'up{job="cierzo", instance="node1"}', values: '0x60'}
    alert_rule_test:
      - eval_time: 2m
        alertname: CierzoNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "The cluster has no leader"
              description: >-
                Without quorum, changes are rejected and VMs do not fail over. Find the missing voters with: agentctl host list
