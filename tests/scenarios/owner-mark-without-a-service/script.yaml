base: web
script:
  - {at: 20, hand: "PUT /nodes/pve1/qemu/10000/config description=qlop/v1"}
  - at: 60
    write:
      lab.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: lab}
        spec:
          type: vm
          cpu: {cores: 1}
          memory: 1GiB
          source: {clone: {template: debian-12-cloud, storage: nas}}
  - {at: 200, order: claim web=10000 1h}
until: converged
expect: {ready: 2}
