# BPJS: claims to the national health insurance.
apiVersion: qlop/v1
kind: Service
metadata:
  name: bpjs
  labels: {system: bpjs}
spec:
  profiles: [debian-vm, nightly-backup]
  description: BPJS claims and guarantee
  source: {clone: {storage: local-zfs}}
  survive: {maxDataLoss: 5m}
  memory: 4GiB
  networks:
    - {slot: net0, bridge: vmbr0, vlan: 50, firewall: true, address: 10.10.50.11/24, gateway: 10.10.50.1}
  tags: [patient-data]
  startup: {order: 20}
  placement: {preferred: [pve2]}
