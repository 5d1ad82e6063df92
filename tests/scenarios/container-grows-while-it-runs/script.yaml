base: mixed
script:
  - {at: 20, replace: {files.yaml: ["cores: 1}\n  memory: 1GiB", "cores: 2}\n  memory: 3GiB"]}}
  - {at: 40, replace: {files.yaml: ["size: 8GiB", "size: 16GiB"]}}
expect: {sent: {"*": 2, "POST */status/*": 0}}
