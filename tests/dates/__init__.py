"""What a newcomer runs works on any day."""
