"""Tests on the site ``inherited``, whose guests people have built by hand."""
