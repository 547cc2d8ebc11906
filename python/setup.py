"""Says that the package has binaries. `pyproject.toml` cannot say that."""

from setuptools import Distribution, setup


class WithBinaries(Distribution):
    def has_ext_modules(self) -> bool:
        return True


setup(distclass=WithBinaries)
