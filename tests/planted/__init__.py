"""Deliberate bugs, and scripts/lab planted, which checks that the tests find them."""
