apiVersion: qlop/v1
kind: LoadBalancer
metadata: {name: lb}
spec:
  address: 10.0.20.20/24
  guest:
    replicas: 2
    source: {clone: {template: base}}
    memory: 1GiB
    networks:
      - {bridge: vmbr0, vlan: 20, address: "10.0.20.2{index}/24", gateway: 10.0.20.1}
    cloudInit: {user: admin}
