base: balanced
transcript: short
slow: five guests are created and equipped first
script:
  - at: 200
    replace:
      web.yaml:
        - 'vlan: 20, address: "10.0.20.1{index}/24", gateway: 10.0.20.1'
        - 'vlan: 30, address: "10.0.30.1{index}/24", gateway: 10.0.30.1'
  - {at: 400, order: approve web-1 1h}
  - {at: 402, order: approve web-2 1h}
  - {at: 403, order: approve web-3 1h}
until: 700
expect: {ready: 5, sent: {"PUT */config": 3, "POST */reboot": 3, "PUT */cloudinit": 0}}
