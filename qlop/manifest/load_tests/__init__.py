"""Read ``loadTest`` of a service."""
