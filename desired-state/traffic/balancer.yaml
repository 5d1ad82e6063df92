# Two VMs with HAProxy share one address. The names of all published services point to it.
apiVersion: qlop/v1
kind: LoadBalancer
metadata:
  name: lb
spec:
  address: 10.10.20.10/24
  guest:
    profiles: [debian-vm, patient-facing, nightly-backup]
    replicas: 2
    description: Load balancer and web application firewall
    memory: 1GiB
    networks:
      - slot: net0
        bridge: vmbr0
        vlan: 20
        firewall: true
        address: 10.10.20.3{index}/24
        gateway: 10.10.20.1
    placement: {spread: true}
    # qlop adds the clients of the published services.
    allowFrom: [{source: it, ports: [22, 8404]}]
    access: {mode: enforce}
    osUpdates: {window: night, rollback: auto}
