"""Lockstep for Python: replicated actors, locks, elections, barriers and collectives.

    import lockstep

    with lockstep.connect("store-6379") as client, client.lock("runway") as hold:
        print("This process has the lock, with the token", hold.token)

`lockstep.torch` has the backend for PyTorch.
"""

from .coordination import AsyncLock, Hold, Leader, Lock
from .errors import (
    BarrierBroken,
    Error,
    Forked,
    HoldLost,
    LockstepError,
    MethodError,
    Mismatch,
    NotExecuted,
    OutcomeUnknown,
    ParticipantLost,
    Removed,
    SchemaMismatch,
    SessionExpired,
    TimedOut,
    UntypedMethodError,
)
from .groups import AsyncChanges, AsyncGroup, Change, Changes, Group, Lagged
from .processes import AsyncClient, AsyncMember, AsyncProcess, Client, Member, Process, connect, connect_async, join, join_async
from .teams import Agreed, AsyncTeam, Team

__all__ = [
    "Agreed",
    "AsyncChanges",
    "AsyncClient",
    "AsyncGroup",
    "AsyncLock",
    "AsyncMember",
    "AsyncProcess",
    "AsyncTeam",
    "BarrierBroken",
    "Change",
    "Changes",
    "Client",
    "Error",
    "Forked",
    "Group",
    "Hold",
    "HoldLost",
    "Lagged",
    "Leader",
    "Lock",
    "LockstepError",
    "Member",
    "MethodError",
    "Mismatch",
    "NotExecuted",
    "OutcomeUnknown",
    "ParticipantLost",
    "Process",
    "Removed",
    "SchemaMismatch",
    "SessionExpired",
    "Team",
    "TimedOut",
    "UntypedMethodError",
    "connect",
    "connect_async",
    "join",
    "join_async",
]
