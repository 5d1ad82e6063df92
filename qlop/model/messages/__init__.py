"""The parts of what qlop tells people: sentences, findings, and remedies that a test can run."""
