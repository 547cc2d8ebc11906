"""Three servers of etcd with default timeouts, and with TLS between them."""

import base64
import contextlib
import http.client
import json

from harness.cluster import CLIENT_PORT, PEER_PORT, Cluster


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
    def command(self, node):
        members = ",".join(f"{member.name}=https://{member.address}:{PEER_PORT}" for member in self.nodes)
        return [
            "etcd",
            f"--name={node.name}",
            f"--data-dir={node.data}",
            "--peer-auto-tls",
            # This is the default from etcd 3.5 on. Without it, a member with a bad link forces elections.
            "--pre-vote",
            f"--initial-cluster={members}",
            f"--listen-peer-urls=https://{node.address}:{PEER_PORT}",
            f"--initial-advertise-peer-urls=https://{node.address}:{PEER_PORT}",
            f"--listen-client-urls=http://{node.address}:{CLIENT_PORT}",
            f"--advertise-client-urls=http://{node.address}:{CLIENT_PORT}",
        ]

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
