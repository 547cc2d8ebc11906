#!/usr/bin/env bash
# In a consumer group, kafka-python's poll raises KafkaConnectionError when one broker is down, although another broker answers.
#
# The guess was that poll returns no records and tries the other broker, as confluent-kafka and aiokafka do. Seen with kafka-python 3.0.13:
# while the group has no coordinator, a request for metadata may go to the dead broker, and its error reaches the caller. The broker here
# is a stand-in that lists itself and a closed port, and says that the coordinator is not available yet.
#
# Output seen:
#     poll has raised KafkaConnectionError: 111 ECONNREFUSED
#
# Ends with 0 as long as this is so.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
python3 -m venv "$work"
"$work/bin/pip" install --quiet kafka-python==3.0.13
"$work/bin/python" - <<'PYTHON'
import logging, socket, socketserver, struct, sys, threading, time
import kafka

closed = socket.socket()
closed.bind(("127.0.0.1", 0))


class Broker(socketserver.StreamRequestHandler):
    def handle(self):
        while head := self.rfile.read(4):
            key, version, number = struct.unpack_from(">hhi", self.rfile.read(struct.unpack(">i", head)[0]))
            if key == 18:
                versions = [(0, 0, 3), (1, 0, 4), (2, 0, 1), (3, 0, 1), (8, 0, 2), (9, 0, 1), (10, 0, 0), (11, 0, 2), (18, 0, 0)]
                body = struct.pack(">hi", 35 if version else 0, len(versions)) + b"".join(struct.pack(">hhh", *each) for each in versions)
            elif key == 3:
                ports = enumerate([self.server.server_address[1], closed.getsockname()[1]])
                brokers = b"".join(struct.pack(">ih9sih", index, 9, b"127.0.0.1", port, -1) for index, port in ports)
                body = struct.pack(">i", 2) + brokers + struct.pack(">ii", 0, 0)
            else:
                body = struct.pack(">hihi", 15, -1, 0, -1)
            self.wfile.write(struct.pack(">ii", len(body) + 4, number) + body)


logging.disable()
server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Broker)
server.daemon_threads = True
threading.Thread(target=server.serve_forever, daemon=True).start()
for _ in range(20):
    consumer = kafka.KafkaConsumer("topic", group_id="group", bootstrap_servers=f"127.0.0.1:{server.server_address[1]}")
    end = time.monotonic() + 2
    try:
        while time.monotonic() < end:
            consumer.poll(200)
    except kafka.errors.KafkaConnectionError as error:
        print("poll has raised", error)
        sys.exit(0)
sys.exit("poll has not raised an error.")
PYTHON
