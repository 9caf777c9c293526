"""What a scanner learns: nmap -O from the tap's namespace finds our sequence numbers unpredictable, and the node lives through its probes.

It asks an open and a closed port with every odd set of flags and options that it knows (its T1 to T7), and draws six initial sequence numbers.
"""
import re

from lab import NODE_IP, PORT, Node, check, require, run

DIFFICULTY_MIN = 200  # nmap's scale; 260 and more is "Good luck!"


def test_nmap_finds_the_sequence_numbers_unpredictable():
    require("nmap")
    with Node() as lab:
        text = run("nmap", "-n", "-Pn", "-O", "-v", "--max-os-tries", "1", "-p", f"{PORT},1", NODE_IP).stdout
        found = re.search(r"TCP Sequence Prediction: Difficulty=(\d+) \((.*)\)", text)
        check(found is not None, f"nmap says nothing of sequence numbers:\n{text}")
        check(int(found.group(1)) >= DIFFICULTY_MIN, found.group())
        check(f"{PORT}/tcp open" in text and re.search(r"^1/tcp\s+closed", text, re.M) is not None, f"ports:\n{text}")
        identifiers = re.search(r"IP ID Sequence Generation: (.*)", text)
        check(identifiers is not None and identifiers.group(1) == "All zeros", f"IP identification: {identifiers and identifiers.group(1)}")
        check(lab.redis().ping(), "the node still serves")
        print(f"nmap: sequence numbers {found.group(2)} (difficulty {found.group(1)}), IP identification {identifiers.group(1).lower()}")
