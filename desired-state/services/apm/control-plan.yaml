# APM: prints the dates of the next visits for patients.
apiVersion: qlop/v1
kind: Service
metadata:
  name: apm-control-plan
  labels: {system: apm}
spec:
  profiles: [debian-container, patient-facing, nightly-backup]
  description: APM control-plan printing
  memory: 1GiB
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 20, firewall: true, address: 10.10.20.22/24, gateway: 10.10.20.1}
