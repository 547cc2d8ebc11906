"""Other people's suites and programs on a mount. They are slow, so only `scripts/check files` runs them."""

from harness.processes import run
from harness.programs import ROOT


def test_the_file_tests_of_cpython(folders):
    tests = ["test_posix", "test_fcntl", "test_fileio", "test_shutil", "test_tempfile"]
    run("/usr/bin/python3 -m test -W --tempdir", folders[0], *tests, settings={"TMPDIR": folders[0]}, timeout=None)


def test_stress_ng(folders):
    stressors = ["rename", "dentry", "hdd", "seek", "flock", "lockf", "lockofd", "link", "symlink", "dir"]
    limits = ["--hdd-bytes=32M", "--seek-size=32M", "--dentries=256", "--dir-dirs=256"]
    run("stress-ng --verify --timeout=5 --temp-path", folders[0], *limits, *(f"--{name}=1" for name in stressors), timeout=None)


def test_fio_verifies_on_one_mount_what_it_has_written_on_the_other(folders, tmp_path):
    job = f"fio --name=v --size=8m --rw=randwrite --verify=crc32c --aux-path={tmp_path}"
    run(job, f"--directory={folders[0]}", "--do_verify=0", timeout=None)
    run(job, f"--directory={folders[1]}", "--verify_only", timeout=None)


def test_git_checks_on_one_mount_what_it_has_cloned_on_the_other(folders):
    run("git clone --quiet --depth=20", f"file://{ROOT}", folders[0] / "clone", timeout=None)
    run("git -C", folders[1] / "clone", "fsck", "--strict", timeout=None)
    run("git -C", folders[1] / "clone", "diff", "--exit-code", timeout=None)
