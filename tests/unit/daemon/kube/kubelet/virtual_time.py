"""An event loop whose clock jumps to the next timer, for code that does no real I/O."""

import asyncio
import selectors

EPOCH = 1_700_000_000.0


class _JumpingSelector(selectors.SelectSelector):
    now = 0.0

    def select(self, timeout=None):
        assert timeout is not None, "every task waits, and no timer is set"
        self.now += timeout and timeout + 1e-6  # rounding must not leave a timer almost due
        return []


class VirtualTimeLoop(asyncio.SelectorEventLoop):
    def __init__(self):
        self._clock = _JumpingSelector()
        super().__init__(self._clock)

    def time(self):
        return self._clock.now

    def wall_time(self):
        return EPOCH + self.time()

    def run_in_executor(self, _executor, function, *args):
        """Call the function at once, because the clock would run ahead of a thread."""

        async def call():
            return function(*args)

        return self.create_task(call())
