"""Deliberate bugs, and scripts/planted, which checks that the tests find them."""
