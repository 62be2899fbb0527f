"""Lets other tasks run wherever bulk work asks the budget, also while a test's clock stands still."""

import trio

from yakt import budget


def pause_after_each_piece(monkeypatch) -> None:
    wait = budget.wait

    async def always(work, **options):
        if work is budget.BULK:
            await trio.lowlevel.checkpoint()
        return await wait(work, **options)

    monkeypatch.setattr(budget, "wait", always)
