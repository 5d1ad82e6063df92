"""Which rules in PVE and HAProxy stand for ``allowFrom``?"""
