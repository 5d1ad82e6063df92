base: web
script:
  - {at: 5, sim: "fault 5xx route='PUT */10000/config' status=500 text=refused times=all"}
  - {at: 10, replace: {web.yaml: ["agent: true", "agent: true\n  protection: true"]}}
  - {at: 200, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: '08:04', storage: nas}"]}}
  - {at: 270, order: restart web 1h}
until: 310
transcript: short
expect: {ready: 0, held: {web: backoff}, sent: {"*/vzdump": 1, "*/status/reboot": 1}}
