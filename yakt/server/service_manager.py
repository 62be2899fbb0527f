"""Tells systemd, or another service manager, when the node is ready, when it is stopping, and which node is the leader.

Each message is a datagram to the socket that $NOTIFY_SOCKET names, as sd_notify(3) describes. Without that variable
nothing is sent.
"""

import os
import socket
from collections.abc import Callable

import trio

from yakt.node.replica.driver import Driver

CHECK_S = 1.0
"""How often to look for another leader, and to repeat a message that could not be sent."""
START_AFTER_REPAIR_S = 600
"""The time that a node asks for after a repair or other progress of its start. `tools/yakt.service` allows the same."""


async def report(driver: Driver, stop: trio.Event) -> None:
    """Report that the node serves, and each change of its leader; after `stop`, that it stops."""
    address = os.environ.get("NOTIFY_SOCKET")
    if not address:
        return
    sent = ""
    while not stop.is_set():
        status = _status(driver)
        if status != sent and _send(address, f"READY=1\nSTATUS={status}"):
            sent = status
        with trio.move_on_after(CHECK_S):
            await stop.wait()
    _send(address, "STOPPING=1\nSTATUS=stopping")


def report_progress(step: str, percent: int) -> None:
    """Extend the timeout of the start. The work itself calls this, so a start that hangs still times out."""
    if address := os.environ.get("NOTIFY_SOCKET"):
        _send(address, f"EXTEND_TIMEOUT_USEC={START_AFTER_REPAIR_S * 10**6}\nSTATUS={step}: {percent} %")


async def report_repair(status: Callable[[], str]) -> None:
    """Keep the start from timing out while the log is repaired, until cancelled.

    The node does not report that it is ready, because a rolling restart would then go on to stop the next node.
    """
    while address := os.environ.get("NOTIFY_SOCKET"):
        _send(address, f"EXTEND_TIMEOUT_USEC={START_AFTER_REPAIR_S * 10**6}\nSTATUS=repairing the log: {status()}")
        await trio.sleep(CHECK_S)


def _status(driver: Driver) -> str:
    """One line for `systemctl status`."""
    leader, epoch = driver.leader_id, driver.core.epoch
    if leader is None:
        return "no leader is known; `yakt explain write` tells why"
    return (
        f"leads in epoch {epoch}" if driver.core.is_leader else f"follows node {leader}, which leads in epoch {epoch}"
    )


def _send(address: str, message: str) -> bool:
    """Whether the message was sent; it never blocks the node. An address that starts with "@" is an abstract one."""
    name = "\0" + address[1:] if address.startswith("@") else address
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.setblocking(False)
            sender.sendto(message.encode(), name)
    except OSError:
        return False
    return True
