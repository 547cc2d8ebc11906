"""The command `lockstep run`. Its processes are these:

    command           has PyTorch's store, and decides whether a rank starts again
    └── fork server   one for each rank: runs the imports with which the program begins
        └── rank      runs the program

The imports take most of the time of a start, so a rank that is forked again is back within a few steps.
"""
