"""Peers without rights can make a node hold little memory, and a token's key ends with the token."""

import base64
import contextlib
import ctypes
import hashlib
import json
import os
import re
import resource
import select
import socket
import struct

import cluster_harness
import harness
import test_joining
from cluster_harness import read, wait_for

MIB = 1 << 20
PORT = 7101
CLONE_NEWNET = 0x40000000
GREETING = (b"\xff" + bytes(8) + b"\x7f\x03\x01CURVE").ljust(64, b"\0")
# From zmq.h.
DEALER, SNDMORE, POLLOUT = 5, 2, 2
EVENTS, LINGER, IMMEDIATE, PUBLIC_KEY, SECRET_KEY, SERVER_KEY = 15, 17, 39, 48, 49, 50

libc = ctypes.CDLL(None, use_errno=True)
zmq = ctypes.CDLL("libzmq.so.5")
zmq.zmq_ctx_new.restype = zmq.zmq_socket.restype = ctypes.c_void_p


def token_fields(token):
    """The fields of the message Invitation, by number. All its numbers and lengths are below 128."""
    data = base64.urlsafe_b64decode(token.strip()[len("kvfs1_"):] + "==")[:-4]
    fields = {}
    while data:
        size = data[1] if data[0] & 7 == 2 else 0
        fields[data[0] >> 3], data = data[2:2 + size], data[2 + size:]
    return fields


class Guest:
    """A connection with a token's key."""

    def __init__(self, token, address):
        fields = token_fields(token)
        secret, public = ctypes.create_string_buffer(41), ctypes.create_string_buffer(41)
        zmq.zmq_z85_encode(secret, hashlib.sha256(b"kvfs guest key " + fields[5]).digest(),
                           ctypes.c_size_t(32))
        zmq.zmq_curve_public(public, secret)
        self.context = ctypes.c_void_p(zmq.zmq_ctx_new())
        self.socket = ctypes.c_void_p(zmq.zmq_socket(self.context, DEALER))
        for option, value in ((LINGER, struct.pack("i", 0)), (IMMEDIATE, struct.pack("i", 1)),
                              (PUBLIC_KEY, public.raw), (SECRET_KEY, secret.raw), (SERVER_KEY, fields[2])):
            assert zmq.zmq_setsockopt(self.socket, option, value, ctypes.c_size_t(len(value))) == 0
        assert zmq.zmq_connect(self.socket, f"tcp://{address}:{PORT}".encode()) == 0

    def is_connected(self):
        events, size = ctypes.c_int(), ctypes.c_size_t(4)
        zmq.zmq_getsockopt(self.socket, EVENTS, ctypes.byref(events), ctypes.byref(size))
        return events.value & POLLOUT != 0

    def send(self, frame, count):
        """Sends one message that repeats the frame, without copying it."""
        self.frame = frame
        for left in reversed(range(count)):
            zmq.zmq_send_const(self.socket, frame, ctypes.c_size_t(len(frame)), SNDMORE if left else 0)

    def close(self):
        zmq.zmq_close(self.socket)
        zmq.zmq_ctx_term(self.context)


class Inviter(test_joining.Household):
    """Machine 1 listens, and the test's own sockets are on machine 2."""

    def setUp(self):
        super().setUp()
        self.token = self.invite()
        home = open("/proc/thread-self/ns/net")
        self.addCleanup(home.close)
        self.addCleanup(libc.setns, home.fileno(), CLONE_NEWNET)
        with open(self.network.on(2)[-1].split("=")[1]) as namespace:
            self.assertEqual(libc.setns(namespace.fileno(), CLONE_NEWNET), 0)

    def guest(self, token):
        guest = Guest(token, self.network.address(1))
        self.addCleanup(guest.close)
        return guest

    def await_log(self, text):
        wait_for(f"'{text}' in the log", lambda: text in read(os.path.join(self.data(1), "kvfs.log")))


class MemoryCap(Inviter):
    def memory(self, field):
        return int(re.search(rf"{field}:\s*(\d+)", read(f"/proc/{self.daemon}/status"))[1]) << 10

    @contextlib.contextmanager
    def capped(self):
        """Each test offers the node more than the cap, at which it would abort."""
        self.daemon = json.loads(self.admin(1, "status", "--json").stdout)["process"]["pid"]
        before = self.memory("VmHWM")
        cap = self.memory("VmData") + 512 * MIB
        unlimited = resource.prlimit(self.daemon, resource.RLIMIT_DATA)
        resource.prlimit(self.daemon, resource.RLIMIT_DATA, (cap, unlimited[1]))
        yield
        grown = self.memory("VmHWM") - before
        harness.log(f"the node grew by {grown // MIB} MiB")
        self.assertLess(grown, 256 * MIB)
        resource.prlimit(self.daemon, resource.RLIMIT_DATA, unlimited)

    def connect(self):
        connection = socket.create_connection((self.network.address(1), PORT), timeout=60)
        self.addCleanup(connection.close)
        return connection

    def test_message_of_many_frames_with_a_tokens_key(self):
        with self.capped():
            guest = self.guest(self.token)
            wait_for("the handshake", guest.is_connected)
            guest.send(bytes(8 * MIB), 128)
            self.await_log("sent too much")
        self.join(2, self.token)

    def test_large_handshakes_on_many_connections(self):
        unfinished = GREETING + b"\x06" + struct.pack(">Q", 15 * MIB) + bytes(14 * MIB)
        with self.capped():
            for _ in range(48):
                with contextlib.suppress(ConnectionError):
                    self.connect().sendall(unfinished)
        self.await_log("sent too much")

    def test_silent_connections_are_limited_and_keep_no_other_address_out(self):
        with self.capped():
            silent = select.poll()
            opened = 0
            for _ in range(700):
                with contextlib.suppress(BrokenPipeError):  # closed before connect() has returned
                    silent.register(self.connect(), select.POLLRDHUP)
                    opened += 1
            wait_for("the surplus to be closed", lambda: len(silent.poll(0)) >= opened - 512)
            self.assertIn("desktop", self.nodes(1))


class TokenKeys(Inviter):
    def test_only_a_valid_token_connects_once_the_time_for_repeating_is_over(self):
        used, expired = self.token, self.invite("--expires", "1s")
        revoked, valid = self.invite(), self.invite()
        self.join(2, used)
        self.kvfs(1, "tokens", self.path(1), "--revoke", revoked.strip())
        wait_for("a join that asks again", self.guest(used).is_connected)
        self.lose(2)
        self.lose(1)
        self.kvfs(1, "mount", "--data", self.data(1), self.path(1), env={
            **os.environ, "LD_PRELOAD": cluster_harness.binary("libkvfs_wall_clock_preload.so"),
            "KVFS_TEST_SECONDS_AHEAD": "310", "ASAN_OPTIONS": "verify_asan_link_order=0"})
        ended = [self.guest(token) for token in (used, expired, revoked)]
        wait_for("the valid token", self.guest(valid).is_connected)
        wait_for("three refusals", lambda: read(os.path.join(self.data(1), "kvfs.log"))
                 .count("its token was used, has expired or was revoked") >= 3)
        self.assertEqual([guest.is_connected() for guest in ended], [False] * 3)


if __name__ == "__main__":
    harness.main()
