base: web
grants: [SYSTEM_OPTIONS]
script:
  - {at: 1, hand: "PUT /access/acl path=/storage/local roles=PVEDatastoreAdmin users=qlop@pve tokens=qlop@pve!daemon"}
  - {at: 400, replace: {web.yaml: ["agent: true", "agent: true\n  backup: {schedule: '08:07', storage: nas}"]}}
until: 500
expect: {ready: 1, sent: {"*": 1, "POST */vzdump": 1}}
