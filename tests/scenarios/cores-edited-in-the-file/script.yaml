base: web
ssh: true
script:
  - {at: 20, sim: guest 10000 set cores=1}
until: 200
expect: {held: {web: approval}, sent: {"*": 0}}
