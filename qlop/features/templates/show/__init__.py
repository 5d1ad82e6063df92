"""What qlop shows of templates."""
