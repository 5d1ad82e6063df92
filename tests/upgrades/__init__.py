"""What earlier releases stored keeps opening.

Each folder in ``written_by`` has the files that qlop wrote at this commit, with the manifests and
settings that it read. ``pve.yaml`` has the simulated guests as it left them. Never write these
files again: add a folder for a later release.

ecd46e65 had only the journal, and no commands. cdb9d628 had no dumps, and wrote no settings.
4b3fe4d0 has its example site, and the digests and ids that it computed.
f3a1e4ef is 1.1.0, with changes that wait. Its plan was saved before its two approvals were given.
d5a3ecb8 is 1.2.0, with the state of its stopped daemon. ``pve.jsonl`` has all writes to its cluster.
2d06aac9 is 1.3.0, as a watcher and as a managing daemon. ``inherited_site.py`` describes its files.
79ce5e30 is 1.4.0, in the same two roles. Its third site is in the middle of a failback.
2211e33e is 1.5.0, in the same two roles, with checks. Its third site is in the middle of a disk move.
0e424060 is 1.6.0, with manifests that rely on its defaults. ``status.json`` has its last status.
Its watcher and its site ``silenced`` have silences, and notes of databases without a check.
89d50d36 is 2.0.0, with an approval for later, an open question, and a restore that it has begun.
"""

from pathlib import Path

WRITTEN_BY = Path(__file__).parent / "written_by"
