"""Lockstep for Python: replicated classes and actors, locks, elections, barriers, collectives and pipelines.

    import lockstep

    with lockstep.connect("store-6379") as client, client.lock("runway") as hold:
        print("This process has the lock, with the token", hold.token)

`lockstep.torch` and `lockstep.transformers` are for training.
"""

# ruff: noqa: F403
from .calling import *
from .coordination import *
from .errors import *
from .groups import *
from .objects import *
from .pipelines import *
from .processes import *
from .teams import *
from .watches import *
