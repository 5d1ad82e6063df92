"""Plan the return of the guests to a failed node that is back. Each function is pure."""
