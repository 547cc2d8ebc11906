import lockstep
import pytest
from conftest import COMMAND

from harness.processes import run


def test_a_revocation_ends_the_calls_of_an_open_connection(processes, tmp_path, name):
    key = tmp_path / "cluster.key"
    key.touch(0o600)
    key.write_text("the key of this test cluster")
    store = processes.start([*COMMAND, "store", "--port=0", "--data", tmp_path / "data"], LOCKSTEP_CLUSTER=name, LOCKSTEP_KEY_FILE=str(key))
    assert "accepts Redis clients" in store.stdout.readline()
    run(*COMMAND, "credentials", "issue", "web", "--group=coordination", "--key-file", key, "--out", tmp_path)
    with lockstep.connect(name, key_file=str(tmp_path / "issued.key"), call_timeout="2s") as client:
        with client.lock("before"):
            pass
        run(*COMMAND, "credentials", "revoke", "web", "--cluster", name)
        with pytest.raises(lockstep.LockstepError, match="revoked") as error, client.lock("after", timeout=10):
            pass
        assert "No member could be reached" not in str(error.value)
