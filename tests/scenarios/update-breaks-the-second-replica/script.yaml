base: provisioned
slow: it watches two guests
script:
  - {at: 1, sim: guest 10000 updates linux-image-amd64 php}
  - {at: 1, sim: guest 10001 updates php}
  - {at: 1, sim: guest 10002 updates php}
  - {at: 2, hand: POST /nodes/pve1/qemu/10000/agent/file-write file=/run/reboot-required content=x}
  - at: 60
    replace:
      web.yaml: ["  agent:", "  osUpdates: {window: {cron: '0 * * * *', duration: 59m}, rollback: auto}\n  agent:"]
  - {at: 260, sim: guest 10001 app down}
  - {at: 400, order: approve web-2 1h}
until: 900
expect: {ready: 3, sent: {"POST */reboot": 1, "POST */10001/*/rollback": 1, "POST */10002/snapshot": 0}}
