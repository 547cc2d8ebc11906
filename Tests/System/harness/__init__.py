"""What the system tests and the benchmarks share. The package needs only Python's standard library.

programs      where the programs of this repository are
processes     commands, and child processes that end with their test
waiting       waits with a deadline, and steps that repeat in a thread
ports         free ports, and pages of HTTP
namespaces    hosts on a bridge, and the isolation that removes them again
resp          a client of the Redis protocol that never retries
store         three nodes of a store on loopback
cluster       nodes on hosts of their own, which restart as under systemd
faults        slow disks, bad links and throttled processes for such a cluster
load          paced writers
history       operations of clients, and the check that they are linearizable
disturbance   clients that record such a history, and the faults that disturb them
"""
