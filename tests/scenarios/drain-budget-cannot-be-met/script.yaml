base: web
slow: several migrations
script:
  - {at: 100, order: drain pve1 1m}
until: 500
expect: {held: {queue: budget}, sent: {"*": 3}}
