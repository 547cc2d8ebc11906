"""Lockstep for Python: replicated classes and actors, locks, elections, barriers, collectives and pipelines.

    import lockstep

    with lockstep.connect("store-6379") as client, client.lock("runway") as hold:
        print("This process has the lock, with the token", hold.token)

`lockstep.torch` and `lockstep.transformers` are for training.
"""

from .calling import AsyncRemotePipeline, AsyncStream, RemotePipeline, Stream
from .coordination import AsyncHold, AsyncLock, Hold, Leader, Lock
from .errors import (
    BadInput,
    BarrierBroken,
    Cancelled,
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
from .groups import AsyncGroup, Change, Cursor, Group, Lagged
from .objects import AsyncObjects, Objects, replicated
from .pipelines import Pipeline, Stage, pipeline, stage
from .processes import AsyncClient, AsyncMember, AsyncProcess, Client, Member, Process, connect, connect_async, join, join_async
from .teams import Agreed, AsyncTeam, Team
from .watches import AsyncWatch, Watch

__all__ = [
    "Agreed",
    "AsyncClient",
    "AsyncGroup",
    "AsyncHold",
    "AsyncLock",
    "AsyncMember",
    "AsyncObjects",
    "AsyncProcess",
    "AsyncRemotePipeline",
    "AsyncStream",
    "AsyncTeam",
    "AsyncWatch",
    "BadInput",
    "BarrierBroken",
    "Cancelled",
    "Change",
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
    "Objects",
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
    "Watch",
    "connect",
    "connect_async",
    "join",
    "join_async",
    "pipeline",
    "replicated",
    "stage",
]
