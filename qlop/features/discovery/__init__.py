"""Find the applications of guests, and propose health checks for them."""
