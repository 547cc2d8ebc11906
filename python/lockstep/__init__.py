"""Lockstep for Python: replicated actors, locks, elections, barriers, collectives and pipelines.

    import lockstep

    with lockstep.connect("store-6379") as client, client.lock("runway") as hold:
        print("This process has the lock, with the token", hold.token)

`lockstep.torch`, `lockstep.transformers` and `lockstep.lightning` are for training.
"""

from .calling import AsyncRemotePipeline, AsyncStream, RemotePipeline, Stream
from .coordination import AsyncLock, Hold, Leader, Lock
from .errors import (
    BadInput,
    BarrierBroken,
    Error,
    Forked,
    HoldLost,
    Interrupted,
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
    "AsyncStream",
    "AsyncTeam",
    "BadInput",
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
    "Interrupted",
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
    "Stream",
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
