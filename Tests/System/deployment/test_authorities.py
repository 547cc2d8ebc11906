"""Gives `lockstep certificate node` the authorities that the `openssl` command makes."""

import pytest

from harness.processes import run, run_lockstep


def make_node(folder, key_options):
    """Makes an authority with this kind of key, and lets it sign the node "a"."""
    run(
        f"openssl req -x509 -noenc -days 3650 -subj /CN=other -newkey {key_options}",
        *("-keyout", folder / "authority.key", "-out", folder / "authority.pem"),
    )
    run_lockstep("certificate node --cluster shop --name a", "--authority", folder, "--out", folder / "nodes")


@pytest.mark.parametrize("key_options", ["rsa:2048", "ed25519", "ec -pkeyopt ec_paramgen_curve:P-384"])
def test_an_authority_of_another_tool_signs_a_node(tmp_path, key_options):
    make_node(tmp_path, key_options)
    run("openssl verify -CAfile", tmp_path / "authority.pem", tmp_path / "nodes/a/node.pem")


@pytest.mark.parametrize(
    "key_options",
    [
        "ed448",
        "rsa-pss",
        "ec -pkeyopt ec_paramgen_curve:secp256k1",
        "ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:explicit",
    ],
)
def test_an_authority_that_no_node_can_verify_is_refused(tmp_path, key_options):
    with pytest.raises(AssertionError, match="a kind of key that nodes cannot verify"):
        make_node(tmp_path, key_options)
    assert not (tmp_path / "nodes").exists()
