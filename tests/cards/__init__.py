"""scripts/lab cards: the node on emulated PCI NICs."""
