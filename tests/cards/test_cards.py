"""One row of scripts/test-cards: all its stories on a virtio card with three data lcores. Skipped without qemu or busybox."""
import os

from lab import ROOT

SCRIPT = f"{ROOT}/scripts/test-cards"
os.execv(SCRIPT, [SCRIPT, "--card", "virtio", "--lcores", "3"])
