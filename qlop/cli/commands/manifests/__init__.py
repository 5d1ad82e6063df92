"""Commands that check, plan and apply manifests."""
