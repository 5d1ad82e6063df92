# SIMRS, the hospital information system: three web servers behind a load balancer, one on
# each node. If a node fails, the other two servers continue.
apiVersion: qlop/v1
kind: Service
metadata:
  name: simrs
  labels: {system: simrs, tier: web}
  annotations:
    purpose: Hospital information system
    owner: IT department
spec:
  profiles: [debian-vm, patient-facing, nightly-backup]
  replicas: 3
  # They start after the database, because they need it.
  dependsOn: [simrs-db]
  provision:
    playbooks: [provision/web/site.yml]
  osUpdates: {window: night, rollback: auto}
  # For real patients, add a certificate with `tls`: docs/load-balancer.md#load-balancer. With your own
  # application, use `waf: report` and `mode: report` for the first weeks.
  publish: {port: 8080, host: simrs.queenlatifa.lan, waf: block}
  # Port 80 is the balancer's, so no client can avoid the web application firewall.
  allowFrom:
    - {source: wards, ports: [80]}
    - {source: vpn, ports: [80]}
    - {source: it, ports: [22, 80]}
  access: {mode: enforce}
  # A change is first made on one server. If this server stays healthy for ten minutes, the
  # others follow, one at a time.
  update: {canary: 1, pauseAfterCanary: 10m, batchSize: 1, maxUnavailable: 1}
  # Checks that show whether a server is healthy. The load balancer uses the first one too.
  health:
    - {http: {port: 8080, path: /health}}
    # If the agent does not answer, qlop records that a restart was due. It does nothing, because
    # the mode is `report` by default. After some weeks, `qlop healing` shows whether the
    # restarts would have been right.
    - {agent: true, interval: 30s, heal: {restart: true, reset: true}}
  # If a server is unhealthy after a change with a reboot, the change is undone. It is not
  # tried again until the manifest changes. A snapshot is taken first.
  rollback: {mode: auto, watch: 3m}
  description: |
    SIMRS web server {index} of 3.
    Stateless: everything worth keeping is in simrs-db.
  cpu: {cores: 2}
  memory: 4GiB
  networks:
    - slot: net0
      bridge: vmbr0
      vlan: 20
      firewall: true
      # {index} is the number of the guest: 10.10.20.11, .12 and .13.
      address: 10.10.20.1{index}/24
      gateway: 10.10.20.1
  placement:
    spread: true
  # Reboots only in a maintenance window.
  changes: {impact: {reboot: window}}
