"""The modules of pollis-report, whose command line is in scripts/report.

    report.py       prints lines without addresses and host names, and collects failures
    node.py         runs commands, and temporary nodes on this machine
    series.py       the self-test and the benchmarks, for each number of data lcores
    offloads.py     switches on one offload after the other, and checks values
    peer.py         temporary nodes on the other machine
    shard.py        a replica, a kill with its failover, and the killed node's return
"""
