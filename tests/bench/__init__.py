"""The benchmarks, which scripts/bench runs. See README.md."""
