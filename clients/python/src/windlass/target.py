"""Finds the node and the token as the command line does, and connects without giving the token away."""

import http.client
import ipaddress
import os
import re
import socket
import ssl
import sys
from dataclasses import dataclass
from pathlib import Path

from . import peer
from .errors import WindlassError

StrPath = str | os.PathLike[str]

DEFAULT_PORT = 7400
LOGIN_PREFIX = "windlass-sso-"
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


@dataclass(frozen=True)
class Address:
    """Where a node is. The scheme is empty if it was not given."""

    scheme: str
    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> "Address":
        """Parses `HOST` or `HOST:PORT`, also after `http://` or `https://`."""
        form = r"(?:(https?)://)?(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9.-]+))(?::([0-9]{1,5}))?/?"
        found = re.fullmatch(form, text.strip())
        if not found or int(found[4] or 0) > 65535:
            raise WindlassError(f"`{text}` is not the address of a node; write HOST:PORT")
        host = found[2] or found[3]
        host = "127.0.0.1" if host.lower() == "localhost" else host
        return cls(found[1] or "", host, int(found[4] or DEFAULT_PORT))

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    def is_loopback(self) -> bool:
        """A name never is, since it may resolve to any machine."""
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return False

    def published(self, suffix: str, kind: str = "nodes") -> Path:
        """The file with the token or the certificate of this user's node, or with the user's login there."""
        state = user_directory("XDG_STATE_HOME", ".local/state")
        return state / "windlass" / kind / (str(self).replace(":", "_") + suffix)


class Target:
    """The first node to call, with what is needed to call any node of its cluster."""

    def __init__(
        self, node: str | None, token: str | None, token_file: StrPath | None, ca: StrPath | None
    ) -> None:
        settings = _settings()
        self.address = Address.parse(node or settings.get("node", "127.0.0.1"))
        self._ca = ca or settings.get("ca")
        token_file = token_file or settings.get("token-file")
        self._token = token or (_read_token(token_file) if token_file else os.environ.get("WINDLASS_TOKEN"))
        login = self.address.published(".token", "logins")
        self._token = self._token or (_read_token(login) if login.exists() else None)
        self._token_file = Path(token_file).absolute() if token_file else None
        self._socket_owner = settings.get("socket-owner")

    def token(self, address: Address) -> str | None:
        """The token for a node. Without one, only a node on this machine can be called."""
        if self._token:
            return self._token
        return _read_token(address.published(".token")) if address.published(".token").exists() else None

    def connect(self, address: Address, timeout: float) -> http.client.HTTPConnection:
        """Connects in plain text on this machine, and otherwise with TLS."""
        connection = http.client.HTTPConnection(address.host, address.port, timeout=timeout)
        # It would connect again to the port, in plain text and without a check.
        connection.auto_open = 0
        if not self.token(address) and sys.platform != "linux":
            raise WindlassError(
                f"no token for the node at {address}; give `token_file=`, or set WINDLASS_TOKEN"
            )
        if not self.token(address):
            connection.sock = self._at_socket(address, timeout)
            return connection
        pinned = _certificates(address.published(".crt"))
        if not self._uses_tls(address, bool(pinned)):
            if users := self._node_users(address):
                port = address.host, address.port
                connection.sock = peer.connect_to_port(str(address), port, users, timeout)
            else:
                connection.connect()
            return connection
        of_task = os.environ.get("WINDLASS_NODE_CERT", "")
        if of_task.startswith("/"):
            pinned, of_task = pinned + _certificates(Path(of_task)), ""
        context = ssl.create_default_context(cafile=self._ca, cadata=of_task or None)
        if pinned:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection.connect()
        connection.sock = context.wrap_socket(connection.sock, server_hostname=address.host)
        if pinned and connection.sock.getpeercert(binary_form=True) not in pinned:
            connection.close()
            raise ssl.SSLCertVerificationError("its certificate is not the one that the node has published")
        return connection

    def _at_socket(self, address: Address, timeout: float) -> socket.socket:
        """Connects to the node's Unix socket, which needs no token."""
        problem = f"no token for the node at {address}"
        hint = "run `windlass login`, or ask an admin for `windlass token create` and set WINDLASS_TOKEN"
        try:
            return peer.connect_to_socket(str(address), peer.NodeUsers(self._socket_owner), timeout)
        except peer.Stranger as stranger:
            trust = "or set WINDLASS_SOCKET_OWNER if that user runs the node"
            raise WindlassError(
                f"{problem}, and its socket belongs to `{stranger.user}`; {hint}, {trust}"
            ) from None
        except OSError:
            # Without a node there is no token either.
            socket.create_connection((address.host, address.port), timeout).close()
            raise WindlassError(f"{problem}; {hint}") from None

    def _node_users(self, address: Address) -> peer.NodeUsers | None:
        """Who may get the token without TLS.

        None if somebody has handed it out for a node of which nothing else is known here, since any user may
        run that node.
        """
        if sys.platform != "linux":
            return None
        files = [address.published(".token")]
        given = self._token_file
        if given and given.name == "token" and given.with_name("lock").exists():
            # It is that of a data directory.
            files.insert(0, given)
        of_token = next((file.stat().st_uid for file in files if file.exists()), None)
        if of_token is None and self._token and not self._token.startswith(LOGIN_PREFIX):
            return None
        return peer.NodeUsers(self._socket_owner, of_token)

    def _uses_tls(self, address: Address, is_pinned: bool) -> bool:
        if address.scheme == "http" and not address.is_loopback():
            raise WindlassError(f"the token would be sent unencrypted to {address}; use `https://{address}`")
        if address.scheme or is_pinned:
            return address.scheme != "http"
        return not address.published(".token").exists() and (bool(self._ca) or not address.is_loopback())


def _settings() -> dict[str, str]:
    """The settings for reaching a node: variables, then the user's file, then the machine's."""
    chosen = os.environ.get("WINDLASS_CONFIG")
    own = user_directory("XDG_CONFIG_HOME", ".config") / "windlass/windlass.yaml"
    usual = [path for path in (Path("/etc/windlass/windlass.yaml"), own) if path.exists()]
    found: dict[str, object] = {}
    for path in usual if chosen is None else [Path(chosen)] if chosen else []:
        # `node` may also be the section of a command.
        found |= {key: value for key, value in _read_settings(path).items() if not isinstance(value, dict)}
    settings = {}
    for key in ("node", "ca", "token-file", "socket-owner"):
        if value := os.environ.get("WINDLASS_" + key.upper().replace("-", "_")) or found.get(key):
            settings[key] = str(value)
    return settings


def _read_settings(path: Path) -> dict[str, object]:
    import yaml  # Most users have no such file, and need not wait for this.

    try:
        settings = yaml.safe_load(path.read_bytes()) or {}
    except (OSError, yaml.YAMLError) as error:
        raise WindlassError(f"cannot read the settings `{path}`: {error}") from None
    if not isinstance(settings, dict):
        raise WindlassError(f"`{path}` is not a map of settings; `windlass config check` says more")
    return settings


def user_directory(variable: str, default: str) -> Path:
    given = Path(os.environ.get(variable, ""))
    return given if given.is_absolute() else Path.home() / default


def _read_token(path: StrPath) -> str:
    try:
        token = Path(path).read_text("utf-8-sig").strip()
    except (OSError, UnicodeError) as error:
        raise WindlassError(f"cannot read the token `{os.fspath(path)}`: {error}") from None
    if not re.fullmatch(r"[!-~]+", token):
        raise WindlassError(f"`{os.fspath(path)}` does not hold a token")
    return token


def _certificates(path: Path) -> list[bytes]:
    text = path.read_text() if path.exists() else ""
    return [ssl.PEM_cert_to_DER_cert(one) for one in CERTIFICATE.findall(text)]
