"""Read manifests: YAML text in, the desired state and all findings out.

People type these files, so each mistake needs a file, a line, and what to write instead. ``yaml``
keeps the position of each value through the later steps: ``schema``, ``inherit``, ``checks`` and
``convert``. The result has all defaults, and PVE's names for options, so the planner knows no YAML.

``export`` goes the other way. Begin with ``load.py``.
"""
