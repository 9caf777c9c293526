"""scripts/mutate: mutation testing of proto/inet."""
