"""What the comparisons share. Processes, ports and namespaces come from the package `harness` in Tests/System.

report        figures, goals, and the options that all comparisons have
programs      runs `lockstep-perf`, and builds and runs the programs in Benchmarks/clients
plots         line charts
stages        the pipelines that are compared with Ray Serve
etcd, zookeeper, valkey, mpi
              start the peers that several comparisons use
"""
