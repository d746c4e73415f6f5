# Alert rules for Prometheus: add this file to rule_files. `critical` wakes somebody, `warning` waits
# until morning. Only the leader tells of the cluster, so the sums and maxima are over all agents.
groups:
  - name: cierzo
    rules:
      - alert: CierzoNoLeader
        expr: (sum(cierzo_leader) or vector(0)) < 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Nobody leads the cluster
          description: >-
            Nothing is changed, repaired or replaced until a majority of the voters answers. Who is missing:
            agentctl hosts
      - alert: CierzoAgentAway
        expr: up{job="cierzo"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The agent of {{ $labels.instance }} cannot be asked"
          description: "There: systemctl status agentd, journalctl -u agentd"
      - alert: CierzoHostCutOff
        expr: cierzo_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} hears no leader"
          description: Its machines are paused, and others replace them. Look at its network.
      - alert: CierzoHostLost
        expr: max(cierzo_hosts{state="lost"}) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Hosts that are lost: {{ $value }}"
          description: "What they ran is started elsewhere where there is room. Which, and why: agentctl hosts"
      - alert: CierzoNothingIsReplaced
        expr: max(cierzo_mass_failure_protection) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: Too many hosts are away, so nothing of them is replaced
          description: "If they are really down: agentctl confirm-lost HOST..."
      - alert: CierzoNoGuard
        expr: cierzo_guard_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No guard looks after the machines of {{ $labels.instance }}"
          description: "It starts none, and pauses those it has. There: systemctl status cierzo-guard"
      - alert: CierzoBreakerOpen
        expr: max(cierzo_circuit_breakers_open) > 0
        labels: {severity: critical}
        annotations:
          summary: "Services that were given up after many tries: {{ $value }}"
          description: "Which, and why: agentctl status. When that is mended: agentctl retry NAME"
      - alert: CierzoUnhealthy
        expr: max by (type, role) (cierzo_instances_unhealthy) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Machines with the role {{ $labels.role }} whose check fails: {{ $value }}"
          description: "They are restarted, reset and replaced in turn. Why: agentctl status"
      - alert: CierzoNotAsDeclared
        expr: max by (state) (cierzo_resources{state=~"converging|degraded|failed"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Resources that have been {{ $labels.state }} for a quarter of an hour: {{ $value }}"
          description: "What they lack: agentctl status"
      - alert: CierzoLeaderChangesOften
        expr: max(increase(cierzo_leader_changes_total[15m])) > 6
        labels: {severity: warning}
        annotations:
          summary: "The leader changed {{ $value | humanize }} times in a quarter of an hour"
          description: The network between the voters loses packets, or they are overloaded.
      - alert: CierzoPermitRunsShort
        expr: cierzo_host_lease_remaining_min_seconds < 0.5 and cierzo_leader_known == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets its permits late"
          description: >-
            When they run out its machines are paused. (With `timing: {profile: fast}` a permit is 0.4 s: set this
            threshold to 0.1.)
      - alert: CierzoAgentSlow
        expr: histogram_quantile(0.99, rate(cierzo_loop_delay_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The agent of {{ $labels.instance }} is late with its work"
          description: The host has too little processor time for it, and may lose its leader.
