"""Live measurements for the benchmarks in scripts, and for scripts/cluster --failover."""
