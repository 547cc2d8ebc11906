"""The exceptions of Lockstep."""

from __future__ import annotations

from typing import Any

__all__ = [
    "BadInput",
    "BarrierBroken",
    "Cancelled",
    "Error",
    "Forked",
    "HoldLost",
    "Interrupted",
    "LockstepError",
    "MethodError",
    "Mismatch",
    "NotExecuted",
    "OutcomeUnknown",
    "Overloaded",
    "ParticipantLost",
    "Removed",
    "SchemaMismatch",
    "SessionExpired",
    "SetAside",
    "StageFailed",
    "TimedOut",
    "UntypedMethodError",
]


class Error(Exception):
    """The base of all exceptions of this package."""


class LockstepError(Error, RuntimeError):
    """A failure of the cluster, or of a call to it. The message names the cause and the fix.

    Attributes:
        code: The kind of failure, such as `groupNotHosted`. The page of errors lists the codes.
    """

    def __init__(self, code: str, message: str) -> None:
        super().__init__(code, message)
        self.code = code

    def __str__(self) -> str:
        return str(self.args[1])


class TimedOut(LockstepError, TimeoutError):
    """A wait for a cluster, a lock, a barrier, a team or a pipeline has reached its deadline."""


class NotExecuted(LockstepError):
    """A call has changed nothing and has no result, so it is safe to make the call again."""


class OutcomeUnknown(LockstepError):
    """An update was sent, and had no answer before its deadline. It may have run: ask `Group.outcome`."""

    call_id = b""


class SchemaMismatch(LockstepError):
    """A generated module does not fit the running actor, or a replicated class does not fit a stored state."""


class SessionExpired(LockstepError):
    """A group has ended the session of this client. The next call opens another session."""


class HoldLost(LockstepError):
    """A lock or an office may have passed to another process while this process had it."""


class Cancelled(LockstepError):
    """A wait has ended, because the program has cancelled it, as with `cancel` of a lock or an office."""


class BarrierBroken(LockstepError):
    """A party that waited at a barrier is gone."""


class Mismatch(LockstepError, ValueError):
    """The participants of a team have made different operations, or have passed different types or shapes. For a pipeline: this
    process and the running pipeline have different graphs, numbers of arguments or encodings."""


class ParticipantLost(LockstepError):
    """An operation of a team has no result, because a participant is gone. The team goes on without it."""


class Removed(LockstepError):
    """This participant is no longer in its team."""


class StageFailed(LockstepError):
    """A stage has raised an exception for this request. A note has the traceback from the worker."""


class BadInput(LockstepError, ValueError):
    """A stage has rejected a request. A stage raises it, or returns it for one request, as `BadInput("The text is empty.")`.

    The caller gets the same message, and over HTTP the status 400.
    """

    def __init__(self, message: str) -> None:
        super().__init__("badInput", message)

    def __reduce__(self) -> tuple[Any, ...]:
        return (BadInput, (str(self),))


class Interrupted(LockstepError):
    """A stream has lost its worker or its dispatcher after its first piece. A second run might give other pieces, so there is none."""


class SetAside(LockstepError):
    """Several workers have died or hung while they ran this request, so the pipeline has given it up."""


class Overloaded(LockstepError):
    """A pipeline or a member has refused a request, which has not run. Try again later."""


class Forked(LockstepError):
    """A client or a member belongs to the process from which this process was forked. Connect again."""


class MethodError(Error):
    """An error that an actor's method has thrown. A generated module has a subclass for each `throws(E)`."""

    def __str__(self) -> str:
        return repr(self)

    def __reduce__(self) -> tuple[Any, ...]:
        return (Exception.__new__, (type(self), *self.args), self.__dict__)


class UntypedMethodError(MethodError):
    """The error of a method that does not name the type of its errors.

    Attributes:
        value: The error as plain dictionaries, lists and numbers; None unless its Swift type is `Codable`.
    """

    def __init__(self, message: str, value: Any = None) -> None:
        super().__init__(message)
        self.value = value

    def __str__(self) -> str:
        return str(self.args[0])


# A class is named after its code. Only these three codes have a class of another name.
_BY_CODE: dict[str, type[LockstepError]] = {"joinTimedOut": TimedOut, "lost": HoldLost, "broken": BarrierBroken}
_BY_CODE |= {each.__name__[0].lower() + each.__name__[1:]: each for each in LockstepError.__subclasses__()}

GENERATE_AGAIN = "Generate the module again with `lockstep schema --python`."


def from_code(code: str, message: str) -> LockstepError:
    """Returns the exception for an error of the C library."""
    if code == "badInput":
        return BadInput(message)
    return _BY_CODE.get(code, LockstepError)(code, f"{message} {GENERATE_AGAIN}" if code == "schemaMismatch" else message)
