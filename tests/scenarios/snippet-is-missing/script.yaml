base: web
script:
  - at: 10
    write:
      spare.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: spare}
        spec:
          type: vm
          source: {empty: true}
          memory: 512MiB
          power: stopped
          cloudInit: {storage: nas, vendorData: "local:snippets/vendr.yaml"}
      app.yaml: |
        apiVersion: qlop/v1
        kind: Service
        metadata: {name: app}
        spec:
          type: vm
          source: {empty: true}
          memory: 512MiB
          cloudInit: {storage: nas, vendorData: "local:snippets/vendr.yaml"}
  - {at: 40, replace: {spare.yaml: [vendr, vendor], app.yaml: [vendr, vendor]}}
until: converged
expect: {ready: 3}
