"""What the commands that restore need for dumps."""
