"""What qlop stores and publishes does not depend on the names and the order in its code."""
