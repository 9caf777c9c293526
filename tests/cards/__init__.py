"""scripts/test-cards: the node on emulated PCI NICs."""
