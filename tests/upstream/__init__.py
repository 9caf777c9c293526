"""Runs the Tcl test suites of Redis and Valkey against the node. See README.md."""


class SetupError(Exception):
    """The suites cannot be run: a tool, the source or a file is missing or has changed."""
