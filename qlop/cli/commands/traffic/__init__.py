"""Commands about who reaches the services."""
