base: balanced
transcript: short
slow: five guests are created and equipped first
script:
  - {at: 200, sim: guest 10000 set ipconfig0=ip=10.0.20.99/24}
until: 900
expect: {ready: 4, held: {web-1: approval}, sent: {"POST */reboot": 0, "POST */reset": 0}}
