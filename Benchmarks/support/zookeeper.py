"""Three servers of ZooKeeper with their default durability: a write is answered when two servers have synced it."""

import contextlib
import socket

from harness.ports import LOOPBACK, free_ports
from harness.waiting import until

from .programs import workplace

CLASS_PATH = "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-nop.jar"
MAIN_CLASS = "org.apache.zookeeper.server.quorum.QuorumPeerMain"


@contextlib.contextmanager
def servers():
    """Yields the ports for clients on loopback, once all servers serve."""
    ports = free_ports(9)
    client_ports = ports[:3]
    members = {f"server.{number + 1}": f"{LOOPBACK}:{ports[3 + number]}:{ports[6 + number]}" for number in range(3)}
    with workplace() as (folder, processes):
        for number, port in enumerate(client_ports, 1):
            data = folder / str(number)
            data.mkdir()
            (data / "myid").write_text(str(number))
            settings = {
                "tickTime": 2000,
                "initLimit": 10,
                "syncLimit": 5,
                "dataDir": data,
                "clientPortAddress": LOOPBACK,
                "clientPort": port,
                "admin.enableServer": "false",
            }
            (data / "zoo.cfg").write_text("".join(f"{name}={value}\n" for name, value in (settings | members).items()))
            command = ["java", "-cp", CLASS_PATH, "-Dzookeeper.jmx.log4j.disable=true", MAIN_CLASS, data / "zoo.cfg"]
            processes.start(command, log=folder / f"{number}.log")
        until(lambda: all(map(_serves, client_ports)), "ZooKeeper has a leader", interval=0.25)
        yield client_ports


def _serves(port):
    """Asks with ZooKeeper's command `srvr`. A server names its mode only when it has a quorum."""
    try:
        with socket.create_connection((LOOPBACK, port), timeout=5) as connection:
            connection.sendall(b"srvr")
            return b"Mode:" in connection.makefile("rb").read()
    except OSError:
        return False
