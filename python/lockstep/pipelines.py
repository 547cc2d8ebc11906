"""Stages, and pipelines of them.

    @lockstep.stage(batch=32)
    def words(texts):
        return [text.split() for text in texts]

    @lockstep.stage
    def longest(lists):
        return [max(words, key=len) for words in lists]

    @lockstep.pipeline
    def app(text):
        return longest(words(text))

`lockstep serve` runs the stages on workers. Defining a pipeline loads no model, and connects to nothing.
"""

from __future__ import annotations

import asyncio
import contextvars
import ctypes
import dataclasses
import functools
import hashlib
import inspect
import io
import os
import re
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Generic, NoReturn, ParamSpec, overload

from . import _library
from ._library import count, seconds, text
from ._values import ENCODING

__all__ = ["Pipeline", "Stage", "pipeline", "stage"]

P = ParamSpec("P")

# The results of the stages that the function of a pipeline has called so far; None outside such a function.
_trace: contextvars.ContextVar[list[_Flow] | None] = contextvars.ContextVar("trace", default=None)


# The batches that a worker of an `async` stage runs at a time by default.
_ASYNC_CONCURRENCY = 100


def is_stream(result: object) -> bool:
    """Returns True for an iterator, except for a file in memory."""
    return (
        (hasattr(result, "__next__") or hasattr(result, "__anext__"))
        and isinstance(result, Iterator | AsyncIterator)
        and not isinstance(result, io.IOBase)
    )


@dataclasses.dataclass(eq=False)
class Stage:
    """A function over a batch of requests, with its options. `stage` creates one, and explains the attributes."""

    function: Callable[..., Any]
    name: str
    batch: int
    workers: tuple[int, int]
    standby: int
    target_wait: float
    shrink_after: float
    timeout: float
    attempts: int
    shares_memory: bool | None
    concurrency: int | None

    @functools.cached_property
    def _instance(self) -> Callable[..., Any]:
        return self.function() if isinstance(self.function, type) else self.function

    @functools.cached_property
    def _is_async(self) -> bool:
        kind = self.function if isinstance(self.function, type) else type(self.function)
        return any(map(inspect.iscoroutinefunction, (self.function, kind.__call__)))

    @functools.cached_property
    def loaded(self) -> Callable[..., Any]:
        """The function over a batch. The first use creates the instance of a class, which loads its model."""
        function = self._instance
        runner = asyncio.Runner()
        return (lambda *inputs: runner.run(function(*inputs))) if self._is_async else function

    def _listed(self, results: Any, request_count: int) -> list[Any]:
        """Returns the outcome of a batch as one result for each request."""
        if not isinstance(results, list):
            # Other iterables give callers wrong results: a generator may reuse a buffer, and a tuple or a table may hold columns.
            has_rows = hasattr(results, "__dlpack__") and getattr(results, "ndim", 0) > 0
            if not has_rows:
                raise TypeError(
                    f'The stage "{self.name}" has returned a {type(results).__name__}. '
                    "Return a list with one result for each request, or an array or a tensor with one row for each. "
                    "To stream, return a list with one generator for each request."
                )
        if len(results) != request_count:
            raise TypeError(f"It has returned {len(results)} results for {request_count} requests. Return one for each.")
        return list(results)

    def __call__(self, *inputs: Any) -> Any:
        """In the function of a pipeline, stands for this stage's result. Anywhere else, runs the stage on lists in this process."""
        if (trace := _trace.get()) is None:
            return self.loaded(*inputs)
        if not inputs or not all(isinstance(value, _Flow) for value in inputs):
            raise TypeError(f'The stage "{self.name}" can take only arguments of the pipeline and results of stages, and no other value.')
        try:
            # The method of a class takes the instance first.
            function = self.function.__call__ if isinstance(self.function, type) else self.function
            takes_instance = function is not self.function and inspect.isfunction(inspect.getattr_static(self.function, "__call__", None))
            inspect.signature(function).bind(*[None] * (takes_instance + len(inputs)))
        except TypeError as error:
            raise TypeError(f'The stage "{self.name}" does not take {len(inputs)} inputs: {error}.') from None
        except ValueError:
            pass  # A built-in function may have no signature.
        trace.append(_Flow(self, inputs))
        return trace[-1]


@overload
def stage(function: Callable[..., Any], /) -> Stage: ...
@overload
def stage(
    *,
    name: str | None = None,
    batch: int = 1,
    workers: int | tuple[int, int] = (1, 8),
    standby: int = 1,
    target_wait: float = 0.02,
    shrink_after: float = 10,
    timeout: float = 300,
    attempts: int = 3,
    shares_memory: bool | None = None,
    concurrency: int | None = None,
) -> Callable[[Callable[..., Any]], Stage]: ...
def stage(
    function: Callable[..., Any] | None = None,
    /,
    *,
    name: str | None = None,
    batch: int = 1,
    workers: int | tuple[int, int] = (1, 8),
    standby: int = 1,
    target_wait: float = 0.02,
    shrink_after: float = 10,
    timeout: float = 300,
    attempts: int = 3,
    shares_memory: bool | None = None,
    concurrency: int | None = None,
) -> Any:
    """Makes a stage of a function, or of a class whose `__init__` loads a model and whose `__call__` is the function.

    The function gets one list for each input, and returns a list with one result for each request, in the same order. An array or a
    tensor counts as the list of its rows. The function may run more than once for a request, and only one result counts. If it raises, the
    halves of the batch run again until the request that has caused the exception is alone. It may also return an exception in place of a
    request's result. The last stage may return an iterator for a request, whose pieces reach the caller one by one.

    Args:
        name: The name on the live page and in errors. The default is the name of the function.
        batch: The most requests of one batch, up to 1024. A worker takes the requests that wait, and never waits for more.
        workers: The number of workers that may run at a time, or its lower and upper bound.
        standby: The number of further workers that keep the model loaded, within the upper bound.
        target_wait: The pool grows by one worker when a request has waited for this many seconds.
        shrink_after: The seconds over which the pool measures its load before it shrinks.
        timeout: The seconds after which a worker that has not finished its batch is killed.
        attempts: The number of workers that may die with one request before the request is set aside.
        shares_memory: True loads the model once for each host, and forks the workers. False loads it in each worker. None forks
            unless loading has started a thread, which a fork would lack, or has left a connection open, which the forks would share.
        concurrency: The most batches that one worker has at a time, while they await or stream. The default is 100 for an `async`
            function, and 1 for any other.
    """
    lower, upper = workers if isinstance(workers, tuple | list) else (workers, workers)

    def make(function: Callable[..., Any]) -> Stage:
        if not callable(function):
            raise TypeError(f"{function!r} is not a function or a class. Pass the options of a stage by name, as in `stage(batch=8)`.")
        title = name or getattr(function, "__name__", type(function).__name__)
        return Stage(
            function, title, batch, (lower, upper), standby, target_wait, shrink_after, timeout, attempts, shares_memory, concurrency
        )

    return make if function is None else make(function)


class _Flow:
    """An argument of a pipeline or the result of a stage, while the pipeline's function is traced."""

    __slots__ = ("_inputs", "_stage")

    def __init__(self, stage: Stage | None = None, inputs: Sequence[_Flow] = ()) -> None:
        self._stage, self._inputs = stage, inputs

    def _refuse(self, *_: object) -> NoReturn:
        raise TypeError("The function of a pipeline runs once, and can only pass values from stage to stage. Move this step into a stage.")

    __bool__ = __iter__ = __len__ = __getitem__ = __getattr__ = __eq__ = __lt__ = __gt__ = __add__ = __str__ = __format__ = _refuse


class Pipeline(Generic[P]):
    """A graph of stages. `pipeline` creates one.

    Attributes:
        name: The name by which workers and callers find each other.
        signature: The parameters of a request.
        stages: Each stage after those whose results it takes.
    """

    def __init__(self, function: Callable[P, Any], name: str, path: str = "/", files: Sequence[str | os.PathLike[str]] = ()) -> None:
        if not re.fullmatch(r"/[\w./~:-]*", path) or path in ("/health", "/openapi.json") or isinstance(files, str):
            raise ValueError(f'The pipeline "{name}" needs a `path` of its own that begins with a slash, and a list as its `files`.')
        self.path = path
        self.files = [Path(each) for each in files]
        self.name, self.signature, self.function = name, inspect.signature(function), function
        self.stages: list[Stage] = []
        self._inputs: list[list[int]] = []
        parameters = self.signature.parameters.values()
        if not parameters or any(parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD) for parameter in parameters):
            raise TypeError(f'The pipeline "{name}" must have at least one parameter, and no *arguments or **keywords.')
        traced = inspect.BoundArguments(self.signature, {parameter.name: _Flow() for parameter in parameters})
        numbers = {id(flow): number for number, flow in enumerate(traced.arguments.values())}

        def number(flow: _Flow) -> int:
            if id(flow) not in numbers and flow._stage:
                self._inputs.append([number(source) for source in flow._inputs])
                self.stages.append(flow._stage)
                numbers[id(flow)] = len(numbers)
            return numbers[id(flow)]

        called: list[_Flow] = []
        token = _trace.set(called)
        try:
            result = function(*traced.args, **traced.kwargs)
        finally:
            _trace.reset(token)
        if not isinstance(result, _Flow) or not result._stage:
            raise TypeError(f'The pipeline "{name}" must return the result of one stage. Combine several results in a last stage.')
        number(result)
        if unused := [flow._stage.name for flow in called if flow._stage and id(flow) not in numbers]:
            raise TypeError(
                f'The pipeline "{name}" does not use the result of the stage "{unused[-1]}", so that stage would never run. '
                "Pass the result to a later stage."
            )

    def arguments(self, *arguments: P.args, **keywords: P.kwargs) -> Sequence[Any]:
        """Returns the arguments of a call in the order of the parameters, with the defaults."""
        bound = self.signature.bind(*arguments, **keywords)
        bound.apply_defaults()
        return list(bound.arguments.values())

    def __call__(self, *arguments: P.args, **keywords: P.kwargs) -> Any:
        """Runs the stages in this process, one after the other, for one request. In the function of another pipeline, adds the stages."""
        if _trace.get() is not None:
            return self.function(*arguments, **keywords)
        values = list(self.arguments(*arguments, **keywords))
        for stage, inputs in zip(self.stages, self._inputs, strict=True):
            (result,) = stage._listed(stage.loaded(*([values[number]] for number in inputs)), 1)
            if isinstance(result, Exception):
                raise result
            values.append(result)
        return values[-1]

    @property
    def _parameter_names(self) -> bytes:
        return f"({', '.join(self.signature.parameters)})".encode()

    @property
    def _interface(self) -> bytes:
        """The names of the parameters, and a hash of their annotations and defaults that is the same in all processes."""
        parameters = self.signature.parameters.values()
        ordered = [
            each.replace(default=sorted(map(repr, each.default))) if isinstance(each.default, set | frozenset) else each
            for each in parameters
        ]
        described = re.sub(r" at 0x\w+", "", repr(ordered))
        return self._parameter_names + hashlib.sha256(described.encode()).hexdigest()[:16].encode()

    def _graph(self, version: str, release_time: int) -> _library.Graph:
        stages = [
            _library.StageFields(
                text(stage.name, "name"),
                (ctypes.c_size_t * len(inputs))(*inputs),
                len(inputs),
                count(stage.batch, "batch"),
                *(count(bound, "workers") for bound in stage.workers),
                count(stage.standby, "standby"),
                count(stage.attempts, "attempts"),
                count((_ASYNC_CONCURRENCY if stage._is_async else 1) if stage.concurrency is None else stage.concurrency, "concurrency"),
                *(seconds(getattr(stage, option), option) for option in ("target_wait", "shrink_after", "timeout")),
            )
            for stage, inputs in zip(self.stages, self._inputs, strict=True)
        ]
        array = (_library.StageFields * len(stages))(*stages)
        return _library.Graph(
            text(self.name, "name"),
            text(version, "version"),
            ENCODING,
            len(self.signature.parameters),
            array,
            len(stages),
            self._interface,
            release_time,
        )


@overload
def pipeline(function: Callable[P, Any], /) -> Pipeline[P]: ...
@overload
def pipeline(
    *, name: str | None = None, path: str = "/", files: Sequence[str | os.PathLike[str]] = ()
) -> Callable[[Callable[P, Any]], Pipeline[P]]: ...
def pipeline(
    function: Callable[P, Any] | None = None, /, *, name: str | None = None, path: str = "/", files: Sequence[str | os.PathLike[str]] = ()
) -> Any:
    """Makes a pipeline of a function that passes its arguments through stages.

    The function runs once, to find the graph. Stages that take the same value run side by side, and a stage with several inputs is a join.
    Every stage that the function calls must lead to its result.

    Args:
        name: The name of the pipeline in its cluster. The default is the name of the function.
        path: A further path at which `lockstep serve` takes requests, such as "/v1/chat/completions".
        files: The files and folders from which the stages load their models. Their contents are a part of the version.
    """

    def make(function: Callable[P, Any]) -> Pipeline[P]:
        return Pipeline(function, name or function.__name__, path, files)

    return make(function) if function else make
