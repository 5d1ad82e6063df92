"""The programs that run inside a machine. They use only the standard library."""
