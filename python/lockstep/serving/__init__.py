"""The command `lockstep serve`. Its processes are these:

    command           imports the user's file, and restarts the processes below it
    ├── front         the member of the cluster, the HTTP server, and the launcher's connection
    └── fork server   one for each stage: loads the model, and forks the workers that the dispatcher wants
        └── worker    a client of the cluster

The command and the fork servers never load the library, because its threads would not survive a fork.
"""
