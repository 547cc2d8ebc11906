"""The source files and the model files of a pipeline, whose hash is its version."""

from __future__ import annotations

import ast
import functools
import hashlib
import importlib.util
import inspect
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType

from .._forking import Failure
from ..pipelines import Pipeline, Stage
from .plan import Files

# The path and the text of each module, by its name.
Sources = dict[str, tuple[str, bytes]]


def _find(pipeline: Pipeline[...], file: Path) -> Sources:
    """Returns the modules that define a pipeline and its stages, and those that they import, except installed libraries."""
    roots = {file.stem, *_defining_modules(pipeline)}
    own_packages = {name.partition(".")[0] for name in roots}
    # These include the modules that the file has imported by a computed name.
    neighbors = [name for name, module in list(sys.modules.items()) if _is_in(file.parent, module)]
    pending = [*roots, *neighbors]
    seen: set[str] = set()
    sources: Sources = {}
    while pending:
        name = pending.pop()
        package = name.partition(".")[0]
        if name in seen or not (package in own_packages or _is_own(package, file.parent)):
            continue
        seen.add(name)
        pending.append(name.rpartition(".")[0])
        if path := _path(name):
            sources[name] = (str(path), path.read_bytes())
            pending += _imports(name, path)
    return sources


def version(sources: Sources, files: Files) -> str:
    """Returns a hash that does not depend on the folders of the files."""
    lines = sorted(f"{name} {hashlib.sha256(text).hexdigest()}" for name, (_, text) in sources.items())
    for path in files:
        with path.open("rb") as file:
            lines.append(hashlib.file_digest(file, "sha256").hexdigest())
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


def survey_files(paths: Iterable[Path]) -> Files:
    found = [file for path in paths for file in (sorted(filter(Path.is_file, path.rglob("*"))) if path.is_dir() else [path])]
    try:
        return {file.absolute(): _facts(file) for file in found}
    except OSError as error:
        raise _unreadable(error) from None


def check_files(files: Files) -> None:
    """Raises if a path leads to another file than at the survey, or if that file was written. A stage may open or read it at any time."""
    try:
        for path, facts in files.items():
            if _facts(path) != facts:
                raise _changed(path)
    except OSError as error:
        raise _unreadable(error) from None


def _facts(file: Path) -> tuple[int, int, int]:
    status = os.stat(file)
    return status.st_ino, status.st_size, status.st_mtime_ns


def _unreadable(error: OSError) -> Failure:
    return Failure(f"One of the pipeline's `files` cannot be read: {error}.")


def _changed(path: Path | str) -> Failure:
    return Failure(f'"{path}" has changed since this version has started. Send SIGHUP to `lockstep serve` to load it.')


class Snapshot:
    """An entry of `sys.meta_path` that reads each of the user's modules once. So a release keeps its code when the files change."""

    def __init__(self, folder: Path, code: Sources, release_time: int) -> None:
        self.code = code
        self._release_time = release_time
        self._folder = folder
        self._is_complete = bool(code)
        sys.meta_path.insert(sys.meta_path.index(PathFinder), self)

    def complete(self, pipeline: Pipeline[...], file: Path) -> None:
        """Adds the modules that the first import has not needed, or has found in other folders."""
        self.code = _find(pipeline, file) | self.code
        self._is_complete = True

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> ModuleSpec | None:
        top = self._folder / name.partition(".")[0]
        if name not in self.code and (top.is_dir() or top.with_suffix(".py").exists()):
            found = PathFinder.find_spec(name, path)
            if found and isinstance(found.loader, SourceFileLoader) and found.loader.path.startswith(str(top)):
                if self._is_complete and Path(found.loader.path).stat().st_ctime_ns > self._release_time:
                    raise _changed(found.loader.path)
                self.code[name] = (found.loader.path, Path(found.loader.path).read_bytes())
        if name not in self.code:
            return None
        return importlib.util.spec_from_file_location(name, self.code[name][0], loader=_Loader(name, *self.code[name]))


class _Loader(SourceFileLoader):
    """Compiles a kept text. Python's cache of bytecode misses a change that keeps the size and the second of a file."""

    def __init__(self, name: str, path: str, text: bytes) -> None:
        super().__init__(name, path)
        self._text = text

    def get_code(self, fullname: str) -> CodeType:
        return compile(self._text, self.path, "exec", dont_inherit=True)


def _defining_modules(pipeline: Pipeline[...]) -> Iterator[str]:
    for function in [pipeline.function, *(stage.function for stage in pipeline.stages)]:
        module = sys.modules.get(getattr(function, "__module__", ""))
        # The function of a stage may also come from a library, which has no stages itself.
        if module and any(type(value) in (Stage, Pipeline) for value in vars(module).values()):
            yield module.__name__


def _is_in(folder: Path, module: object) -> bool:
    file = inspect.getattr_static(module, "__file__", None)
    return isinstance(file, str) and Path(file).is_relative_to(folder)


@functools.cache
def _specification(package: str) -> ModuleSpec | None:
    try:
        return importlib.util.find_spec(package)
    except ValueError:
        return None  # A program has made this module in memory, so it has no source.


@functools.cache
def _is_own(package: str, folder: Path) -> bool:
    """Returns False for the standard library, and for packages that an installer has copied."""
    if package in ("", "__main__", "__mp_main__", "lockstep") or not (found := _specification(package)):
        return False
    places = found.submodule_search_locations or ([found.origin] if found.origin and found.has_location else [])
    homes = [Path(place).parent for place in places]
    return folder in homes or not (package in sys.stdlib_module_names or all(map(_has_libraries, homes)))


def _has_libraries(folder: Path) -> bool:
    return folder.name in ("site-packages", "dist-packages") or (folder / "os.py").exists() or any(folder.glob("*.dist-info"))


def _path(name: str) -> Path | None:
    """Returns the Python file of a module without importing it; None if the name is not that of such a module."""
    package, *parts = name.split(".")
    if not (found := _specification(package)):
        return None
    candidates = [Path(found.origin)] if found.origin and not parts else []
    for place in found.submodule_search_locations or []:
        candidates += [Path(place, *parts, "__init__.py"), Path(place, *parts).with_suffix(".py")]
    return next((path for path in candidates if path.suffix == ".py" and path.is_file()), None)


def _imports(name: str, path: Path) -> Iterator[str]:
    """Returns the names in all import statements of a module, also in those that run only when a stage loads its model."""
    try:
        tree = ast.parse(path.read_bytes())
    except SyntaxError:
        return  # Such a module imports nothing, and Python reports the error if the module is ever used.
    parts = [*name.split("."), "__init__"] if path.stem == "__init__" else name.split(".")
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = parts[: -node.level] if node.level else []
            if node.module:
                base.append(node.module)
            yield from (".".join([*base, alias.name]) for alias in node.names)
