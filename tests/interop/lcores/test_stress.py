"""Half a minute of scripts/stress: clients of all kinds at once, alone and with a replica; everybody is answered, nothing stays in memory."""
import os
import subprocess
import sys

from lab import BUILD, ROOT, drawn_from


def test_stress():
    sys.exit(subprocess.run([os.path.join(ROOT, "scripts", "stress"), "--minutes", "0.5", "--build", BUILD, "--seed", str(drawn_from())],
                            check=False, timeout=280).returncode)
