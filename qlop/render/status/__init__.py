"""The status for people. The terminal and the page show the same situation and the same briefing."""
