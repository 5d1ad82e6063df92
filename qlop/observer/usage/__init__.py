"""Read how much CPU, memory and space is in use."""
