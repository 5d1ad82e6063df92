base: hospital
guests:
  - {vmid: 9100, node: pve1, kind: lxc, config: {template: 1, hostname: debian-ct, unprivileged: 1, rootfs: "local-lvm:3"}}
