self-hosted-runner:
  labels: [docker]  # the usual label of a Forgejo runner
