"""scripts/lab stress: one node under all kinds of clients at once."""
