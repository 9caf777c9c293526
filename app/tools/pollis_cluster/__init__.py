"""The modules of pollis-cluster.

The tool keeps no state. Each step asks the nodes what is still missing, so a repeated command goes on where the last one ended.

    create.py       the command create
    shards.py       add-shard, remove-shard, rebalance and move
    replicas.py     add-replica, remove-replica and replace
    directives.py   set
    users.py        set-user, delete-user and copy-users
    passwords.py    add-password and remove-old-passwords

    joining.py      prepares new nodes, introduces them, and waits for their sync
    leaving.py      hands over a primary; forgets and resets nodes
    mover.py        runs atomic migrations
    conditions.py   what must hold before slots move
    rollout.py      makes one change on many nodes, and names those that it misses
    acl.py          reads, compares and copies users
    weights.py      estimates the memory of each slot
    placement.py    which nodes form a shard, and which leads; no I/O
    balance.py      which slots go where; no I/O

    job.py          a command's plan, its waits and its progress
    survey.py       the members and shards, as the nodes describe them
    node.py         one server and the connection to it
"""
