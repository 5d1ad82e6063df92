base: trio
script:
  - {at: 10, hand: POST /nodes/pve1/qemu/10000/agent/file-write file=/etc/app.conf content=mine}
  - {at: 400, hand: POST /nodes/pve1/qemu/10000/agent/exec command=sh "input-data=rm /etc/app.conf"}
  - {at: 880, sim: guest 10001 hang}
until: 1800
expect: {ready: 3, sent: {"POST */10000/agent/exec": 2, "POST */reset": 1}}
