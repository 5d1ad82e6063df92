"""Tests of the templates that qlop builds."""
