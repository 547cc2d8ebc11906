"""The source files of a pipeline, whose hash is its version."""

from __future__ import annotations

import ast
import functools
import hashlib
import importlib.util
import inspect
import sys
from collections.abc import Iterator
from importlib.machinery import ModuleSpec
from pathlib import Path

from ..pipelines import Pipeline, Stage

# The path and the hash of each module, by its name.
Sources = dict[str, tuple[str, str]]


def find(pipeline: Pipeline[...], file: Path) -> Sources:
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
            sources[name] = (str(path), _hash(path))
            pending += _imports(name, path)
    return sources


def version(sources: Sources) -> str:
    """Returns a hash that does not depend on the folders of the files."""
    lines = sorted(f"{name} {digest}" for name, (_, digest) in sources.items())
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:16]


class Guard:
    """An entry of `sys.meta_path` that refuses a changed source. A new worker would otherwise run new code under the old version."""

    def __init__(self, sources: Sources) -> None:
        self._sources = sources

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name in self._sources:
            file, digest = self._sources[name]
            if _hash(Path(file)) != digest:
                # Programs catch an `ImportError`, and go on without the module.
                raise RuntimeError(f'"{file}" has changed since `lockstep serve` has started. Restore the file, or restart the command.')


def _hash(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()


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
