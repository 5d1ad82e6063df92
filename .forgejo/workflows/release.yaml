# Attach the Debian package and the wheel to the release of a tag.
name: release

on:
  push:
    tags: ["v*"]

jobs:
  package:
    runs-on: docker
    timeout-minutes: 30
    container:
      image: node:26-trixie  # Debian 13 with git, and with Node.js for the checkout
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: .ci/package "$GITHUB_REF_NAME" dist/release
      - uses: actions/forgejo-release@v2.7.0
        with:
          direction: upload
          token: ${{ github.token }}
          release-dir: dist/release
          release-notes: CHANGELOG.md has the changes and the upgrade steps.
