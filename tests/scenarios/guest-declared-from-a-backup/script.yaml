base: web
script:
  - {at: 5, hand: POST /nodes/pve1/vzdump vmid=10000 storage=nas mode=snapshot}
  - at: 60
    write:
      portal.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: portal}
        spec:
          type: vm
          source: {backup: "nas:backup/vzdump-qemu-10000-2026_03_02-08_00_05.vma"}
          memory: 3GiB
          networks:
            - {bridge: vmbr0, vlan: 20, address: 10.0.20.12/24, gateway: 10.0.20.1}
          cloudInit: {user: admin}
  - {at: 100, order: approve portal 1h}
until: converged
