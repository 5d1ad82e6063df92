"""What is done for a guest whose health check has failed."""
