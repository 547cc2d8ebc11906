"""The command `lockstep serve`. Its processes are these:

    command               keeps the port, and starts a release for each version of the code
    ├── member            the member of the cluster
    └── release           imports the user's file, and restarts the processes below it
        ├── front         the HTTP server, and the launcher's connection
        └── fork server   one for each stage: loads the model, and forks the workers that the dispatcher wants
            └── worker    a client of the cluster

The processes that fork never load the library, because its threads would not survive a fork.
"""
