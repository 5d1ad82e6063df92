base: mixed
script:
  - {at: 20, delete: web.yaml}
until: 200
expect: {held: {web: orphaned}, sent: {"*": 2, "POST */shutdown": 1}}
