"""Judge and improve how the guests are distributed over the nodes."""
