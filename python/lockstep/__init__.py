"""Lockstep for Python: replicated actors, locks, elections, barriers, collectives and pipelines.

    import lockstep

    with lockstep.connect("store-6379") as client, client.lock("runway") as hold:
        print("This process has the lock, with the token", hold.token)

`lockstep.torch` has the backend for PyTorch.
"""

from .calling import AsyncRemotePipeline, RemotePipeline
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
    Overloaded,
    ParticipantLost,
    Removed,
    SchemaMismatch,
    SessionExpired,
    SetAside,
    StageFailed,
    TimedOut,
    UntypedMethodError,
)
from .groups import AsyncChanges, AsyncGroup, Change, Changes, Cursor, Group, Lagged
from .pipelines import Pipeline, Stage, pipeline, stage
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
    "AsyncRemotePipeline",
    "AsyncTeam",
    "BarrierBroken",
    "Change",
    "Changes",
    "Client",
    "Cursor",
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
    "Overloaded",
    "ParticipantLost",
    "Pipeline",
    "Process",
    "RemotePipeline",
    "Removed",
    "SchemaMismatch",
    "SessionExpired",
    "SetAside",
    "Stage",
    "StageFailed",
    "Team",
    "TimedOut",
    "UntypedMethodError",
    "connect",
    "connect_async",
    "join",
    "join_async",
    "pipeline",
    "stage",
]
