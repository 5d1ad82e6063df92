"""The command that shows who may reach a service, and who has tried."""
