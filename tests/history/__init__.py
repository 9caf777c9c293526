"""Checkers of client histories. README.md describes them."""
