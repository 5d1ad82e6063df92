apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  profiles: [debian]
  replicas: 2
  description: Web server {index}
  networks:
    - {bridge: vmbr0, vlan: 20, firewall: true, address: "192.0.2.2{index}/24", gateway: 192.0.2.1}
  tags: [patient-facing]
  startup: {order: 20, upDelay: 10s}
  placement: {spread: true}
  health: [{agent: true, interval: 1s}]
  pool: wards
