"""Imitates macOS on Linux, in each Python that has this directory in PYTHONPATH. `__init__.py` lists the traits.

Python imports this module at its start, so it imports nothing of YAKt or of the tests.
"""

import array
import errno
import fcntl
import os
import select
import socket
import struct
import sys
from functools import wraps
from types import ModuleType

OWN_PACKAGES = ("yakt", "tests", "__main__")
LINUX_NAMES = {
    errno: "EUCLEAN ENONET",
    fcntl: "F_GETPIPE_SZ F_SETPIPE_SZ",
    os: "fdatasync posix_fadvise posix_fallocate eventfd memfd_create pidfd_open pipe2 sched_getaffinity "
    "sched_setaffinity O_DIRECT O_PATH O_TMPFILE",
    select: "epoll POLLRDHUP",
    socket: "TCP_CORK TCP_QUICKACK TCP_KEEPIDLE TCP_USER_TIMEOUT TCP_INFO SO_PEERCRED",
}
SOCKET_PATH_SIZE = 104
"""The size of `sun_path`, which includes the final zero byte."""

MISSING = object()
SO_ATTACH_FILTER = 26
SO_DETACH_FILTER = 27
DROP_ALL = array.array("B", struct.pack("HBBI", 6, 0, 0, 0))
"""A packet filter with the single instruction `return 0`; see SO_ATTACH_FILTER in socket(7)."""

LinuxSocket = socket.SocketType
linux_accept = socket.socket.accept
linux_fcntl = fcntl.fcntl
linux_fsync = os.fsync


def os_error(number, *path):
    return OSError(number, os.strerror(number), *path)


def disguise(module, values):
    """Show other attributes to our own modules. Libraries see the real ones, so Trio keeps using epoll."""
    members = {name: disguised_attribute(module, name, value) for name, value in values.items() if name in vars(module)}
    # importlib creates every module with `type(sys)(name)`, and those modules must be ordinary ones.
    members["__new__"] = lambda _, *arguments: ModuleType(*arguments)
    module.__class__ = type("module", (ModuleType,), members)


def disguised_attribute(module, name, value):
    attributes = vars(module)
    original = attributes[name]

    def get(_):
        package = str(sys._getframe(1).f_globals.get("__name__")).partition(".")[0]
        found = attributes.get(name, MISSING)
        if package in OWN_PACKAGES and found is original:  # What a test has patched stays visible.
            found = value
        if found is MISSING:
            raise AttributeError(f"macOS has no {module.__name__}.{name}")
        return found

    return property(get, lambda _, new: attributes.update({name: new}), lambda _: attributes.pop(name))


def macos_fcntl(file, command, *arguments):
    if command == fcntl.F_FULLFSYNC:
        linux_fsync(file)
    elif command != fcntl.F_NOCACHE:
        return linux_fcntl(file, command, *arguments)
    return 0


def refuse_proc(path):
    if isinstance(path, str | bytes | os.PathLike) and f"{os.fsdecode(path)}/".startswith("/proc/"):
        raise os_error(errno.ENOENT, path)


def hide_proc_from(function):
    """Replace a function of `os` that raises no audit event."""

    @wraps(function)
    def without_proc(path, **options):
        refuse_proc(path)
        return function(path, **options)

    setattr(os, function.__name__, without_proc)
    for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):  # shutil looks there
        if function in functions:
            functions.add(without_proc)


def check_socket_path(path):
    encoded = os.fsencode(path)
    if len(encoded) >= SOCKET_PATH_SIZE:
        raise OSError("AF_UNIX path too long")
    if encoded.startswith(b"\0"):  # Only Linux has abstract addresses.
        raise os_error(errno.ENOENT)


def is_tcp(sock):
    return sock.type == socket.SOCK_STREAM and sock.family in (socket.AF_INET, socket.AF_INET6)


def is_missing_loopback(sock, address):
    return sock.family == socket.AF_INET and os.fsdecode(address[0]).startswith("127.") and address[0] != "127.0.0.1"


def is_reset(sock):
    """Whether a connection has ended in both directions. A socket that was never connected lacks POLLRDHUP."""
    if not is_tcp(sock) or sock.fileno() == -1:
        return False
    ended = select.POLLHUP | select.POLLRDHUP
    poll = select.poll()
    poll.register(sock, ended)
    return any(events & ended == ended for _, events in poll.poll(0))


def drop_packets(sock):
    program = struct.pack("HP", 1, DROP_ALL.buffer_info()[0])
    LinuxSocket.setsockopt(sock, socket.SOL_SOCKET, SO_ATTACH_FILTER, program)


def stop_dropping_packets(sock):
    """Return whether the socket has been dropping them."""
    try:
        LinuxSocket.setsockopt(sock, socket.SOL_SOCKET, SO_DETACH_FILTER, 0)
    except OSError:
        return False
    return True


def bind(sock, address):
    if is_missing_loopback(sock, address):
        raise os_error(errno.EADDRNOTAVAIL)
    LinuxSocket.bind(sock, address)
    if is_tcp(sock):  # Linux refuses connections unless a socket listens. This one listens, but never gets a packet.
        drop_packets(sock)
        LinuxSocket.listen(sock)


def listen(sock, *backlog):
    stop_dropping_packets(sock)
    LinuxSocket.listen(sock, *backlog)


def stop_listening(sock):
    """Some kernels never connect a socket that has listened, so a new one takes over its descriptor and its address."""
    address = sock.getsockname()
    with socket.socket(sock.family) as new:
        new.settimeout(sock.gettimeout())
        os.dup2(new.fileno(), sock.fileno(), inheritable=False)
    LinuxSocket.bind(sock, address)


def before_connect(sock, address):
    if stop_dropping_packets(sock):
        stop_listening(sock)
    if is_missing_loopback(sock, address):
        drop_packets(sock)


def accept(sock):
    accepted, address = linux_accept(sock)
    if sock.family == socket.AF_INET6 and is_reset(accepted):
        return accepted, None
    return accepted, address


def invalid_after_reset(method):
    def checked(sock, *arguments):
        if is_reset(sock):
            raise os_error(errno.EINVAL)
        return method(sock, *arguments)

    return checked


def audit(event, arguments):
    if event in {"open", "os.listdir", "os.scandir"}:
        refuse_proc(arguments[0])
    elif event in {"socket.bind", "socket.connect", "socket.sendto"}:
        sock, address = arguments
        if sock.family == socket.AF_UNIX:
            check_socket_path(address)
        elif event == "socket.connect":
            before_connect(sock, address)


def install():
    disguise(sys, {"platform": "darwin"})
    for module, names in LINUX_NAMES.items():
        disguise(module, dict.fromkeys(names.split(), MISSING))

    fcntl.F_NOCACHE = 48
    fcntl.F_FULLFSYNC = 51
    fcntl.fcntl = macos_fcntl

    socket.socket.bind = bind
    socket.socket.listen = listen
    socket.socket.accept = accept
    socket.socket.getpeername = invalid_after_reset(LinuxSocket.getpeername)
    socket.socket.setsockopt = invalid_after_reset(LinuxSocket.setsockopt)

    for function in (os.stat, os.lstat, os.readlink):
        hide_proc_from(function)
    sys.addaudithook(audit)


if __name__ == "sitecustomize":
    install()
