"""The help texts, and completion in shells."""
