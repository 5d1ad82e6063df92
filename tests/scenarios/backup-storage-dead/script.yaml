base: web
script:
  - {at: 5, sim: "fault 5xx route=*/storage/pbs/content times=all"}
  - at: 10
    write:
      files.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: files}
        spec: {type: vm, source: {empty: true}, memory: 512MiB}
  - {at: 120, hand: "PUT /storage/pbs disable=1"}
until: converged
expect: {ready: 2}
