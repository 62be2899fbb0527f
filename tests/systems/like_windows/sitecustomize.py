"""An imitation of Python for Windows. Put this directory first in PYTHONPATH.

The modules of YAKt see `win32`, and lack the modules and names that Python documents as available only on Unix. All
other modules still see this system, so Trio and prompt_toolkit keep working.
"""

import builtins
import importlib
import sys
from types import ModuleType

HIDDEN_MODULES = {"fcntl", "grp", "posix", "pty", "pwd", "readline", "resource", "syslog", "termios", "tty"}
HIDDEN_NAMES = {
    "os": "O_CLOEXEC O_DIRECT O_DIRECTORY O_NOCTTY O_NOFOLLOW O_NONBLOCK O_PATH O_TMPFILE ST_RDONLY WNOHANG chown "
    "fchdir fchmod fchown fdatasync fork get_blocking getegid geteuid getgid getpgrp getuid killpg memfd_create mkfifo "
    "nice pidfd_open pipe2 posix_fadvise pread preadv pwrite pwritev readv register_at_fork sched_getaffinity "
    "set_blocking setsid statvfs sysconf tcgetpgrp uname waitid writev",
    "select": "POLLERR POLLHUP POLLIN POLLOUT POLLRDHUP epoll kqueue poll",
    "signal": "SIGALRM SIGCHLD SIGCONT SIGHUP SIGKILL SIGPIPE SIGQUIT SIGSTOP SIGTSTP SIGUSR1 SIGUSR2 SIGWINCH alarm "
    "pthread_sigmask setitimer",
    "socket": "AF_UNIX MSG_DONTWAIT MSG_NOSIGNAL SO_PEERCRED SO_REUSEPORT TCP_CORK TCP_QUICKACK recv_fds send_fds",
}
MISSING = object()


def is_for_yakt():
    """Whether the function that asks was called by a module of YAKt."""
    return str(sys._getframe(2).f_globals.get("__name__")).partition(".")[0] == "yakt"


def disguise(module, values):
    def attribute(name):
        def get(self):
            value = values[name] if is_for_yakt() else vars(self).get(name, MISSING)
            if value is MISSING:
                raise AttributeError(name)
            return value

        return property(get, lambda self, value: vars(self).update({name: value}))

    members = {name: attribute(name) for name in values}
    members["__new__"] = lambda _, *arguments: ModuleType(*arguments)  # importlib creates modules with `type(sys)`.
    module.__class__ = type("module", (ModuleType,), members)


def import_unless_hidden(name, *arguments, real=builtins.__import__, **options):
    if name in HIDDEN_MODULES and is_for_yakt():
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)
    return real(name, *arguments, **options)


builtins.__import__ = import_unless_hidden
disguise(sys, {"platform": "win32"})
for module_name, names in HIDDEN_NAMES.items():
    disguise(importlib.import_module(module_name), dict.fromkeys(names.split(), MISSING))
# Windows has this function, but nobody else can open its file, which is the only use that YAKt would have for it.
disguise(importlib.import_module("tempfile"), {"NamedTemporaryFile": MISSING})
if sys.stdout is not None and not sys.stdout.isatty():
    sys.stdout.reconfigure(encoding="cp1252")
