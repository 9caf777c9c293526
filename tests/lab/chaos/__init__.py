"""scripts/lab chaos: random faults on a live cluster, and a checker of what its clients saw."""
