base: web
script:
  - {at: 20, replace: {web.yaml: ["cpu: {cores: 2}", "cpu: {cores: 3, vcpus: 2, numa: true}\n  hotplug: [cpu, disk, memory, network, usb]"]}}
  - {at: 40, order: approve web 1h}
  - {at: 200, replace: {web.yaml: ["memory: 2GiB", "memory: 4000MiB"]}}
  - {at: 220, replace: {web.yaml: ["memory: 4000MiB", "memory: 4GiB"]}}
  - {at: 240, replace: {web.yaml: ["vcpus: 2", "vcpus: 3"]}}
  - {at: 260, replace: {web.yaml: ["size: 8GiB}", "size: 16GiB}\n    - {slot: scsi1, size: 4GiB, storage: nas}"]}}
  - {at: 300, replace: {web.yaml: ["cores: 3, vcpus: 3", "cores: 4, vcpus: 4"]}}
  - {at: 320, order: approve web 1h}
expect: {ready: 1, sent: {"POST */status/reboot": 2}}
