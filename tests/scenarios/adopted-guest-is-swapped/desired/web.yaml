apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec: {type: vm, source: {existing: true}, vmid: 500, memory: 1GiB}
