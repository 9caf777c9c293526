"""Live measurements for scripts/bench-failover and scripts/bench-sync."""
