"""One program for each comparison with a peer. `Benchmarks/run NAME` starts the module NAME."""
