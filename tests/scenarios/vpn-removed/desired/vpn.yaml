apiVersion: qlop/v1
kind: Vpn
metadata: {name: vpn}
spec:
  guest:
    source: {clone: {template: debian-12-cloud, storage: local-lvm}}
    memory: 1GiB
    cloudInit: {user: admin}
    networks:
      - {bridge: vmbr0, vlan: 20, address: 10.0.20.5/24, gateway: 10.0.20.1}
  endpoint: vpn.clinic.example
  subnet: 10.0.90.0/24
  routes: [10.0.20.0/24]
  key: {localSecret: vpn-key}
  publicKey: "lxZTb2LIH+E+fCHIgHr5b9k/Z36QXlOBeg0rcqlbzSs="
  peers:
    - {name: ani, address: 10.0.90.2, publicKey: "M9zBoJuVGXb8sBBjbVMdn8domWgyESNym96S0FVI+00="}
    - {name: budi, address: 10.0.90.3, publicKey: "JCY7+u+xJMSIwvXmPR0wtBj1HQ1vWzgKoZVuxA6lcng="}
    - {name: citra, address: 10.0.90.4, publicKey: "9T1sZ1SVZ+vu4kBaBSA2642I1wWCkLi9VEr95cLjnUI="}
    - {name: dewi, address: 10.0.90.5, publicKey: "2peRgvyeliLvhzK7LkZE0t319eVEWtFyJn6Yosqi1v0="}
    - {name: eko, address: 10.0.90.6, publicKey: "1uRyvDJ/mgRD2P12IlMP755vp2kE326UDiB5d5gsnPk="}
    - {name: fajar, address: 10.0.90.7, publicKey: "SJaQylyKx+h1I+aq0Wt/a2+Hi10tahhVCOMCd9GYt9s="}
