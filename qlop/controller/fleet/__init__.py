"""Let many clusters follow one repository, one ring after another."""
