"""What a command writes to the terminal: lines, errors, times and progress."""
