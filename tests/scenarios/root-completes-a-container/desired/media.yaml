apiVersion: qlop/v1
kind: Service
metadata: {name: media}
spec:
  type: container
  vmid: 10100
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  memory: 1GiB
  rootfs: {storage: local-lvm, size: 8GiB}
  mountPoints: [{path: /films, hostPath: /srv/films}]
  placement: {nodes: [pve2]}
  container:
    devices: [{path: /dev/dri/renderD128, gid: 104}]
    lxc:
      - lxc.cgroup2.devices.allow = c 10:200 rwm
      - lxc.hook.autodev = sh -c 'modprobe tun && echo ready'
