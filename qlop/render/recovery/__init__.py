"""Show backups, dumps, healing and restore tests."""
