"""The latency of a small GET beside other work: scripts/bench latency."""
