# APM: registration of patients, online and at a kiosk.
apiVersion: qlop/v1
kind: Service
metadata:
  name: apm-registration
  labels: {system: apm}
spec:
  profiles: [debian-vm, patient-facing, nightly-backup]
  description: APM online registration
  memory: 2GiB
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 20, firewall: true, address: 10.10.20.21/24, gateway: 10.10.20.1}
  provision:
    playbooks: [provision/web/site.yml]
  health: [{http: {port: 8080, path: /health}}]
  # Patients register from home, so this is the only service that the internet may reach.
  publish: {port: 8080, host: apm.queenlatifa.example, waf: block}
  allowFrom:
    - {source: internet, ports: [80]}
    - {source: it, ports: [22]}
  access: {mode: enforce}
  # k6 tests each change on a copy first. This needs a backup, and the VM of `testNetwork`.
  # The demo has no such VM, so there a change waits until `qlop approve --emergency`.
  loadTest:
    port: 8080
    users: 50
    duration: 100s
    thresholds:
      http_req_duration: ["p(95)<500"]
  placement:
    # If one node fails, at most one of the two services is down.
    apartFrom: [apm-control-plan]
