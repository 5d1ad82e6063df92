apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  source: {clone: {template: debian-12-cloud, storage: nas}}
  memory: 1GiB
  agent: true
  networks: [{bridge: vmbr0, address: dhcp}]
  cloudInit:
    user: admin
    userData: |
      #cloud-config
      runcmd:
        - sleep 60
        - echo ran >> /srv/log
