# Prometheus alert rules. Add this file to rule_files. A `critical` alert needs immediate attention, and a `warning` can
# wait. Only the leader exports the cluster metrics, so the rules aggregate over all agents.
groups:
  - name: cierzo
    rules:
      - alert: CierzoNoLeader
        expr: (sum(cierzo_leader) or vector(0)) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no leader"
          description: >-
            Without quorum, changes are rejected and VMs do not fail over. Find the missing voters with: agentctl host list
      - alert: CierzoAgentDown
        expr: up{job="cierzo"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent on {{ $labels.instance }} cannot be scraped"
          description: "On that host, check: systemctl status agentd"
      - alert: CierzoHostIsolated
        expr: cierzo_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot reach a leader"
          description: "If the other hosts have quorum, its VMs are fenced and fail over. Check the host's network."
      - alert: CierzoHostLost
        expr: max(cierzo_hosts{state="lost"}) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Lost hosts: {{ $value }}"
          description: "Their VMs fail over to hosts with free capacity. See: agentctl host list"
      - alert: CierzoLinkDown
        # A host that is down on all links has other alerts.
        expr: >-
          count by (link) (cierzo_link_up == 0 and on (instance, peer) max by (instance, peer) (cierzo_link_up) == 1) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Cluster link {{ $labels.link }} is down between some hosts"
          description: "If their other link fails too, VMs are paused. Find the cable or switch with: agentctl host list"
      - alert: CierzoHostDegraded
        expr: max by (host) (cierzo_host_degraded) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Host {{ $labels.host }} is degraded"
          description: "For the part and its measurement, run: agentctl status"
      - alert: CierzoMassFailure
        expr: max(cierzo_mass_failure_protection) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Failover is suspended because too many hosts are unreachable"
          description: "If the hosts are powered off, run: agentctl host confirm-lost HOST..."
      - alert: CierzoGuardDown
        expr: cierzo_guard_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The guard is not running on {{ $labels.instance }}"
          description: >-
            The host starts no VMs and pauses its running ones. On that host, check: systemctl status cierzo-guard
      - alert: CierzoDiskSpaceLow
        expr: cierzo_disk_free_bytes < clamp_max(cierzo_disk_size_bytes / 20, 100 * 2^30)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is low on space for disks"
          description: "VMs that grow beyond their reservations will be paused. See: agentctl status"
      - alert: CierzoCircuitBreakerOpen
        expr: max(cierzo_circuit_breakers_open) > 0
        labels: {severity: critical}
        annotations:
          summary: "Services that are no longer repaired automatically: {{ $value }}"
          description: "Find the cause with agentctl status, fix it, and run: agentctl retry NAME"
      - alert: CierzoUnhealthy
        expr: max by (type, role) (cierzo_instances_unhealthy) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "VMs of the role {{ $labels.role }} with a failing health check: {{ $value }}"
          description: "Cierzo restarts the service, then resets the VM, then replaces it. See: agentctl status"
      - alert: CierzoDiskDegraded
        expr: max by (vm) (cierzo_disk_replication{state="degraded"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.vm }} has no replica"
          description: "The VM cannot fail over, and one host has its only current data. For the reason, see: agentctl disk list"
      - alert: CierzoDiskNotInSync
        expr: max by (vm) (cierzo_disk_replication{state="in_sync"}) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.vm }} has not been in sync for an hour"
          description: "Its sync is slow or keeps failing. See: agentctl describe {{ $labels.vm }}"
      - alert: CierzoDiskCopiesDiffer
        expr: max by (vm) (cierzo_disk_scrub_unresolved_blocks) > 0
        labels: {severity: critical}
        annotations:
          summary: "The copies of the disk of {{ $labels.vm }} differ"
          description: "A scrub could not repair them, and a failover may change the guest's data. See: agentctl disk list"
      - alert: CierzoDiskMayBeDamaged
        expr: max by (vm) (cierzo_disk_suspect_blocks) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.vm }} may be damaged"
          description: "A resync has copied blocks that no known write explains. See: agentctl status"
      - alert: CierzoBackupFailing
        expr: max by (resource) (cierzo_backup_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A backup job of {{ $labels.resource }} has failed"
          description: "For the error, see: agentctl status"
      - alert: CierzoBackupOverdue
        expr: >-
          max by (resource) (cierzo_backup_interval_seconds) unless
          max by (resource) (cierzo_backup_age_seconds < 2 * cierzo_backup_interval_seconds)
        for: 1h
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.resource }} has no recent backup"
          description: "It has missed two backups, or has never had one. See: agentctl job list"
      - alert: CierzoBackupNotVerified
        expr: >-
          max by (resource) (cierzo_backup_verify_interval_seconds) unless max by (resource)
          (cierzo_backup_verified_age_seconds < 2 * cierzo_backup_verify_interval_seconds + cierzo_backup_interval_seconds)
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "No recent backup of {{ $labels.resource }} is known to work"
          description: "Run: agentctl backup verify {{ $labels.resource }}"
      - alert: CierzoCloudUnreachable
        expr: min by (cloud) (cierzo_cloud_up) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Cloud {{ $labels.cloud }} has not answered for 10 minutes"
          description: "No instance can be launched or terminated there. See: agentctl cloud list"
      - alert: CierzoNotConverged
        expr: max by (state) (cierzo_resources{state=~"converging|degraded|failed"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Resources that have been {{ $labels.state }} for 15 minutes: {{ $value }}"
          description: "For the reasons, see: agentctl status"
      - alert: CierzoLeaderFlapping
        expr: max(increase(cierzo_leader_changes_total[15m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "The leader changed {{ $value | humanize }} times in 15 minutes"
          description: "The voters are overloaded, or the network between them loses packets."
      - alert: CierzoHostLeaseLow
        expr: cierzo_host_lease_remaining_min_seconds < 0.5 and cierzo_leader_known == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} renews its host lease late"
          description: >-
            When the lease expires, the guard pauses its VMs. With the fast timing profile, set this threshold to 0.1.
      - alert: CierzoAgentSlow
        expr: histogram_quantile(0.99, rate(cierzo_loop_delay_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The agent on {{ $labels.instance }} is slow"
          description: "The agent gets too little CPU time, and its host lease may expire."
