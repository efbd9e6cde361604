"""proxy.py PORT FOLDER passes libvirt's protocol on to the host that is kept in FOLDER.

It imitates modular daemons, which Debian doesn't ship. Each client is connected to the host's forwarder, a libvirtd
without drivers, and made to open the real one from there. So libvirt's own code passes calls and streams on.

virtqemud connects to virtstoraged and virtsecretd once for each client, and never again after they restart.
Here a restart is a line added to the file FOLDER/restarts.DRIVER.
"""

import contextlib
import os
import socket
import struct
import sys
import threading
import time

# The numbers are those of libvirt's remote_protocol.x and virterror.h.
PROGRAM, CALL, REPLY, STATUS_ERROR = 0x20008086, 0, 1, 1
CONNECT_OPEN = 1
INTERNAL_ERROR, FROM_RPC, LEVEL_ERROR = 1, 7, 2
PROCEDURES = {
    "storage": {*range(71, 101), 125, 154, 155, 165, 208, 209, 259, 260, 281, 282, 368, 369, 378, 391, 403},
    "secret": {*range(139, 148), 287, 380, 381},
}


def count_restarts(folder, driver):
    try:
        return os.path.getsize(f"{folder}/restarts.{driver}")
    except FileNotFoundError:
        return 0


def read_packets(connection):
    with connection.makefile("rb") as stream:
        while len(size := stream.read(4)) == 4:
            yield size + stream.read(max(0, int.from_bytes(size, "big") - 4))


def encode_refusal(call):
    program, version, procedure, _, serial = struct.unpack_from(">5I", call, 4)
    text = b"internal error: client socket is closed"
    error = struct.pack(">4I", INTERNAL_ERROR, FROM_RPC, 1, len(text)) + text + bytes(-len(text) % 4)
    error += struct.pack(">I", LEVEL_ERROR) + bytes(7 * 4)  # seven empty fields
    return struct.pack(">7I", 28 + len(error), program, version, procedure, REPLY, serial, STATUS_ERROR) + error


def open_through_forwarder(call):
    """Returns a call of ConnectOpen whose URI names libvirtd's socket, which makes the forwarder take it for remote."""
    has_uri, size = struct.unpack_from(">2I", call, 28)
    scheme = call[36 : 36 + size].split(b":")[0] if has_uri else b""
    uri = (scheme or b"qemu") + b"+unix:///system?socket=/run/libvirt/libvirt-sock"
    body = call[4:28] + struct.pack(">2I", 1, len(uri)) + uri + bytes(-len(uri) % 4) + call[-4:]
    return struct.pack(">I", 4 + len(body)) + body


def connect_when_up(connection, path):
    for _ in range(300):
        if connection.connect_ex(path) == 0:
            return
        time.sleep(0.1)
    connection.connect(path)


class Session:
    """One client, and its connection to the forwarder."""

    def __init__(self, client, folder):
        self.client, self.folder = client, folder
        self.daemon = socket.socket(socket.AF_UNIX)
        self.answering = threading.Lock()
        self.restarts = {driver: count_restarts(folder, driver) for driver in PROCEDURES}

    def serve(self):
        with self.client, self.daemon, contextlib.suppress(OSError):
            self.client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connect_when_up(self.daemon, f"{self.folder}/run/forwarder/libvirt-sock")
            answers = threading.Thread(target=self.pump, args=(self.daemon, self.answer))
            answers.start()
            self.pump(self.client, self.forward)
            answers.join()

    def pump(self, source, deliver):
        with contextlib.suppress(OSError, struct.error):
            for packet in read_packets(source):
                deliver(packet)
        for connection in self.client, self.daemon:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def answer(self, packet):
        with self.answering:
            self.client.sendall(packet)

    def forward(self, packet):
        program, _, procedure, kind = struct.unpack_from(">4I", packet, 4)
        if program == PROGRAM and kind == CALL and self.is_stale(procedure):
            self.answer(encode_refusal(packet))
        elif program == PROGRAM and kind == CALL and procedure == CONNECT_OPEN:
            self.daemon.sendall(open_through_forwarder(packet))
        else:
            self.daemon.sendall(packet)

    def is_stale(self, procedure):
        return any(
            procedure in procedures and count_restarts(self.folder, driver) != self.restarts[driver]
            for driver, procedures in PROCEDURES.items()
        )


def main(port, folder):
    with socket.create_server(("", int(port))) as server:
        while True:
            threading.Thread(target=Session(server.accept()[0], folder).serve, daemon=True).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
