# APM: registration of patients, online and at a kiosk.
apiVersion: qlop/v1
kind: Service
metadata:
  name: apm-registration
  labels: {system: apm}
spec:
  profiles: [debian-vm, patient-facing]
  description: APM online registration
  # On the NAS, a migration takes seconds, because no disk is copied.
  source:
    clone: {storage: nas}
  memory: 2GiB
  networks:
    - {bridge: vmbr0, vlan: 20, firewall: true, address: 10.10.20.21/24, gateway: 10.10.20.1}
  placement:
    # If one node fails, at most one of the two services is down.
    apartFrom: [apm-control-plan]
