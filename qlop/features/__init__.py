"""The capabilities that manifests switch on. Each has up to three parts.

``plan`` has its rules and judgements, and ``show`` its texts and gauges; both are pure. ``run``
reads and writes.

Most sites use only a few features, and a new one must not change what happens to other guests. So
the core imports none of them, except in the few modules that list them all.
"""
