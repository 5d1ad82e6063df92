# Container 101 (wiki), as it was found on pve3. To adopt it, which changes nothing else
#   of it: qlop adopt wiki
apiVersion: qlop/v1
kind: Service
metadata:
  name: wiki
spec:
  type: container
  source: {existing: true}
  vmid: 101
  guestName: wiki
  memory: 512MiB
  rootfs:
    storage: local-lvm
    size: 4GiB
  networks:
    - mac: BC:24:11:AA:D8:61
      bridge: vmbr0
      address: dhcp
  dns:
    servers: []
    search: []
  container:
    unprivileged: true
  onBoot: false
