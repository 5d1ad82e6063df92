base: provisioned
slow: it watches three guests
script:
  - {at: 5, hand: POST /nodes/pve2/qemu/10001/agent/file-write file=/etc/old.conf content=mine}
  - {at: 60, replace: {provision/web/site.yml: ["echo 1", "test ! -e /etc/old.conf && echo 2"]}}
  - {at: 600, hand: POST /nodes/pve2/qemu/10001/agent/exec command=sh "input-data=rm /etc/old.conf"}
  - {at: 610, order: approve web-2 1h}
expect:
  ready: 3
  # Each guest also has one check for drift.
  sent: {"POST */10000/agent/exec": 2, "POST */10001/agent/exec": 4, "POST */10002/agent/exec": 2}
