"""What qlop needs from its machine: files, processes, encryption and HTTP."""
