"""Connects to a node on this machine without TLS, and makes sure of who listens there.

Any user can take the name of a node's socket, or the port of a node that has crashed. So nothing must be sent
before the kernel has said that the listener belongs to a user who may run the node.
"""

import contextlib
import ipaddress
import os
import select
import socket
import struct
from dataclasses import dataclass
from pathlib import Path

#: The state of a listener in `/proc/net/tcp`.
LISTEN = "0A"

IpAddress = ipaddress.IPv4Address | ipaddress.IPv6Address


class Stranger(ConnectionError):
    """Another user listens where the node should. The node may be back later."""

    def __init__(self, user: str) -> None:
        super().__init__(
            f"the port belongs to `{user}`, so your token is not sent "
            "(set WINDLASS_SOCKET_OWNER if that user runs the node)"
        )
        self.user = user


@dataclass(frozen=True)
class NodeUsers:
    """The users besides root and the caller who may run the node."""

    #: The one whom the caller has named.
    named: str | None
    #: The owner of the file in which the node has left its token.
    of_token: int | None = None

    def check(self, uid: int) -> None:
        if uid not in (0, os.getuid(), self.of_token) and (name := _user_name(uid)) != self.named:
            raise Stranger(name)


def connect_to_socket(address: str, users: NodeUsers, timeout: float) -> socket.socket:
    """Connects to the node's socket, if one of these users listens there."""
    with contextlib.ExitStack() as closing:
        stream = closing.enter_context(socket.socket(socket.AF_UNIX))
        stream.settimeout(timeout)
        stream.connect(f"\0windlass/{address}")
        _, uid, _ = struct.unpack("iII", stream.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        users.check(uid)
        closing.pop_all()
        return stream


def connect_to_port(address: str, port: tuple[str, int], users: NodeUsers, timeout: float) -> socket.socket:
    """Connects to the node's port, if one of these users listens there."""
    with contextlib.ExitStack() as closing, contextlib.ExitStack() as asking:
        # A node has its port for as long as it has its socket, which takes only microseconds to ask.
        at_socket = None
        with contextlib.suppress(OSError):
            at_socket = asking.enter_context(connect_to_socket(address, users, timeout))
        stream = closing.enter_context(socket.create_connection(port, timeout))
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        # A tunnel has no socket, and neither has a node whose socket somebody has taken.
        if not at_socket or _has_hung_up(at_socket):
            owners = _owners_of_other_end(stream)
            if not owners:
                raise Stranger("?")
            for uid in owners:
                users.check(uid)
        closing.pop_all()
        return stream


def _has_hung_up(stream: socket.socket) -> bool:
    poll = select.poll()
    poll.register(stream, select.POLLHUP)
    return bool(poll.poll(0))


def _owners_of_other_end(stream: socket.socket) -> set[int]:
    """Who listens at the server's address, and who has accepted the connection. It takes milliseconds."""
    server, client = ((_ip(host), port) for host, port, *_ in (stream.getpeername(), stream.getsockname()))
    # There is no second table without IPv6.
    tables = [table for table in (Path("/proc/net/tcp"), Path("/proc/net/tcp6")) if table.exists()]
    owners = set()
    for line in (line for table in tables for line in table.read_text().splitlines()[1:]):
        _, local, remote, state, _, _, _, uid, _, inode, *_ = line.split()
        # Without an inode, no process has the socket open.
        if inode == "0" or not local.endswith(f":{server[1]:04X}"):
            continue
        ip, _ = _address(local)
        if (ip.is_unspecified or ip == server[0]) and (state == LISTEN or _address(remote) == client):
            owners.add(int(uid))
    return owners


def _address(text: str) -> tuple[IpAddress, int]:
    """Reads an address in the kernel's format: 32-bit words in native byte order, and the port."""
    digits, port = text.split(":")
    words = (int(digits[start : start + 8], 16) for start in range(0, len(digits), 8))
    return _ip(b"".join(struct.pack("=I", word) for word in words)), int(port, 16)


def _ip(given: str | bytes) -> IpAddress:
    ip = ipaddress.ip_address(given)
    return getattr(ip, "ipv4_mapped", None) or ip


def _user_name(uid: int) -> str:
    import pwd  # Not every system has it.

    with contextlib.suppress(KeyError):
        return pwd.getpwuid(uid).pw_name
    return f"#{uid}"
