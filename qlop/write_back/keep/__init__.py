"""Keep the changes that people have made in PVE, by writing them into the manifests.

Files are edited at the positions of the parser, so comments and layout stay. Before its own commit,
qlop plans with the edited manifests, because only the planner knows what a value causes. All
changes of a guest are one commit or one question. There is no queue: the next plan finds a lost
commit again.
"""
