"""Name the warnings about manifests that only a plan and its comment show."""

INHERITED_ADDRESS = "inherited-address"
NOT_INHERITED = "not-inherited"
PRUNES_SERVICE = "prunes-service"
