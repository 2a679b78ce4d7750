"""The measurements of partial_failures.py."""
