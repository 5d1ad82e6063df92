"""What PVE keeps for the whole cluster: objects such as pools and jobs, and privileges."""
