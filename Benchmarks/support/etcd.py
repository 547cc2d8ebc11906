"""Three servers of etcd with default timeouts and durability: a write is answered when two servers have synced it."""

import base64
import contextlib
import http.client
import json

from harness.cluster import CLIENT_PORT, PEER_PORT, Cluster
from harness.ports import LOOPBACK, free_ports, get_page
from harness.waiting import until

from .programs import workplace


def _command(name, data, client_url, peer_urls):
    return [
        "etcd",
        f"--name={name}",
        f"--data-dir={data}",
        f"--initial-cluster={','.join(f'{member}={url}' for member, url in peer_urls.items())}",
        f"--listen-peer-urls={peer_urls[name]}",
        f"--initial-advertise-peer-urls={peer_urls[name]}",
        f"--listen-client-urls={client_url}",
        f"--advertise-client-urls={client_url}",
    ]


@contextlib.contextmanager
def servers():
    """Yields the ports for clients on loopback, once all servers serve."""
    ports = free_ports(6)
    client_ports = dict(zip("abc", ports[:3], strict=True))
    peer_urls = {name: f"http://{LOOPBACK}:{port}" for name, port in zip("abc", ports[3:], strict=True)}
    with workplace() as (folder, processes):
        for name, port in client_ports.items():
            command = _command(name, folder / name, f"http://{LOOPBACK}:{port}", peer_urls)
            # A busy server would otherwise spend its time on a warning for each slow request.
            processes.start([*command, "--logger=zap", "--log-level=error"], log=folder / f"{name}.log")
        until(lambda: all(map(_is_healthy, client_ports.values())), "etcd has a leader", interval=0.25)
        yield list(client_ports.values())


def _is_healthy(port):
    code, _ = get_page(LOOPBACK, port, "/health")
    return code == http.HTTPStatus.OK


class EtcdClient:
    """A client of etcd's JSON gateway."""

    def __init__(self, node):
        self.connection = http.client.HTTPConnection(node.address, CLIENT_PORT, timeout=40)

    def close(self):
        self.connection.close()

    def call(self, path, **fields):
        body = {name: base64.b64encode(value).decode() for name, value in fields.items()}
        try:
            self.connection.request("POST", f"/v3/{path}", json.dumps(body).encode())
            response = self.connection.getresponse()
            text = response.read().decode()
        except http.client.HTTPException as error:
            raise ConnectionError(error) from error
        if response.status != http.HTTPStatus.OK:
            raise ConnectionError(text)
        return json.loads(text)

    def put(self, key, value):
        self.call("kv/put", key=key.encode(), value=value)


class EtcdCluster(Cluster):
    """Servers on hosts of their own, with TLS between them, for the faults of the harness."""

    def command(self, node):
        peer_urls = {member.name: f"https://{member.address}:{PEER_PORT}" for member in self.nodes}
        command = _command(node.name, node.data, f"http://{node.address}:{CLIENT_PORT}", peer_urls)
        # The pre-vote is the default from etcd 3.5 on. Without it, a member with a bad link forces elections.
        return [*command, "--peer-auto-tls", "--pre-vote"]

    def settings(self, node):
        return {"NO_PROXY": "*"}

    def connect(self, node):
        return EtcdClient(node)

    def is_ready(self, node):
        try:
            return "leader" in self._status(node)
        except OSError:
            return False

    def ranking(self):
        """Returns the nodes, with the leader first."""
        [leader] = filter(self._is_leader, self.nodes)
        return [leader, *leader.others]

    def _is_leader(self, node):
        status = self._status(node)
        return status["leader"] == status["header"]["member_id"]

    def _status(self, node):
        with contextlib.closing(self.connect(node)) as client:
            return client.call("maintenance/status")
