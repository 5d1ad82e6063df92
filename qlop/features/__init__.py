"""The capabilities that manifests switch on. Each has up to three parts.

``plan`` has its rules and ``show`` its texts and gauges; both are pure. ``run`` reads and writes.
"""
