"""Plays Samples/AirTraffic on three hosts, which are connected by TCP. Hosts are cut off and healed."""

import os
import re
import time

import pytest

from harness.namespaces import Network
from harness.programs import built
from harness.waiting import until

pytestmark = pytest.mark.isolated

SEED_PORT = 7400
TIMEOUT_SECONDS = 30


class Airport:
    """The hosts "tower", "north" and "south", and the newest process of each name."""

    def __init__(self, processes, folder):
        network = Network()
        self.hosts = {name: network.add_host(name) for name in ["tower", "north", "south"]}
        self.nodes = {}
        self._processes = processes
        self._folder = folder

    def start(self, name, beside=None):
        """Starts a process on the host of its name, or on the host `beside`."""
        host = self.hosts[beside or name]
        address = f"{host.address}:{0 if beside else SEED_PORT}"
        seeds = [f"{seed.address}:{SEED_PORT}" for seed in self.hosts.values()]
        command = host.command("stdbuf", "-oL", built("AirTraffic"), name, address, *seeds)
        # All hosts have one key.
        self.nodes[name] = self._processes.start(command, {"XDG_STATE_HOME": self._folder}, self._folder / f"{name}.log")

    def last_line(self, name):
        return self.nodes[name].output.rstrip("\n").rpartition("\n")[2]

    def expect(self, name, pattern):
        self.nodes[name].wait_for_output(pattern, TIMEOUT_SECONDS)

    def expect_on_duty(self, *names):
        line = f"tower: on duty are {', '.join(names)}"
        until(lambda: self.last_line("tower") == line, lambda: f'"{line}" ends:\n{self.nodes["tower"].output}', TIMEOUT_SECONDS)

    def owner_among(self, *names):
        """Returns the name of the process that lands flights now."""
        owners = until(lambda: [name for name in names if "landed, as" in self.last_line(name)], "a flight lands", TIMEOUT_SECONDS)
        return owners[0]

    def landings(self, name):
        """Returns the numbers of the flights that all processes of a name have landed."""
        return re.findall(r"landed, as number (.*)", self.nodes[name].log.read_text())


def test_no_two_flights_land_at_once_although_hosts_are_cut_off(processes, tmp_path):
    airport = Airport(processes, tmp_path)
    for name in airport.hosts:
        airport.start(name)
    airport.expect_on_duty("north", "south", "tower")
    first = airport.owner_among("north", "south")
    other = "south" if first == "north" else "north"
    airport.expect(other, f"waiting for {first}")

    # A fourth process shares memory with the tower.
    airport.start("west", beside="tower")
    airport.expect("west", f"waiting for {first}")
    airport.expect_on_duty("north", "south", "tower", "west")

    # The owner's cable is pulled. The owner lands nothing more, and another process takes over.
    airport.hosts[first].unplug()
    airport.expect_on_duty(other, "tower", "west")
    heir = airport.owner_among("west", other)
    landed = airport.landings(first)
    time.sleep(1)
    assert airport.landings(first) == landed, f"{first} has landed a flight alone."

    # The cable is back. The former owner finds that the others have gone on, and comes again as a new process.
    airport.hosts[first].plug_in()
    airport.expect(first, "no flight lands here")
    assert airport.nodes[first].wait() == os.EX_TEMPFAIL
    airport.start(first)
    airport.expect(first, f"waiting for {heir}")

    # The first seed is cut off too, and the others let it in again.
    airport.nodes["west"].kill()
    airport.expect_on_duty("north", "south", "tower")
    airport.hosts["tower"].unplug()
    time.sleep(2)
    airport.hosts["tower"].plug_in()
    airport.nodes["tower"].wait()
    airport.start("tower")
    airport.expect_on_duty("north", "south", "tower")

    numbers = [number for name in airport.nodes for number in airport.landings(name)]
    assert len(numbers) == len(set(numbers)), "Two flights have the same number."
