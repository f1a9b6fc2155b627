"""Proxies that let tests slow down or stall TCP connections."""

import asyncio
import contextlib
import math
import threading


class TCPProxy:
    """Forwards TCP connections. `targets` maps each listening port to its target port."""

    def __init__(self, targets):
        self.targets, self.started, self.stopped = targets, threading.Event(), threading.Event()
        self.thread = threading.Thread(target=asyncio.run, args=(self.serve(),), daemon=True)
        self.thread.start()
        assert self.started.wait(60), "the proxy did not start"

    async def serve(self):
        servers = [
            await asyncio.start_server(lambda r, w, port=port: self.forward(r, w, port), "127.0.0.1", port)
            for port in self.targets
        ]
        self.started.set()
        await asyncio.to_thread(self.stopped.wait)
        for server in servers:
            server.close()

    async def forward(self, reader, writer, port):
        with contextlib.suppress(OSError, asyncio.CancelledError), contextlib.closing(writer):
            target_reader, target_writer = await asyncio.open_connection("127.0.0.1", self.targets[port])
            with contextlib.closing(target_writer):
                await asyncio.gather(self.copy(reader, target_writer), self.copy(target_reader, writer))

    async def copy(self, reader, writer):
        sent = 0
        with contextlib.suppress(OSError), contextlib.closing(writer):
            while data := await reader.read(1 << 20):
                await self.send(data, writer, sent)
                sent += len(data)

    async def send(self, data, writer, sent):
        """Writes `data` to a connection to which the proxy has already written `sent` bytes."""
        raise NotImplementedError

    def stop(self):
        self.stopped.set()
        self.thread.join(10)


class StallingProxy(TCPProxy):
    """A proxy that forwards at most `limit` bytes in each direction of a connection. A test may raise the limit."""

    limit = math.inf

    async def send(self, data, writer, sent):
        while sent + len(data) > self.limit:
            allowed = max(0, self.limit - sent)
            writer.write(data[:allowed])
            data, sent = data[allowed:], sent + allowed
            await asyncio.sleep(0.05)
        writer.write(data)
        await writer.drain()


class LatencyProxy(TCPProxy):
    """A proxy that delays all bytes by `delay` seconds in each direction, and does not limit the bandwidth.

    A test may change the delay. If `held` is given, the proxy also holds back the data that contains these bytes: it
    sets the event `holding`, and waits until the test sets the event `released`.
    """

    def __init__(self, targets, delay=0, held=None):
        self.delay, self.held = delay, held
        self.holding, self.released = threading.Event(), threading.Event()
        super().__init__(targets)

    async def copy(self, reader, writer):
        loop, delayed = asyncio.get_running_loop(), asyncio.Queue()

        async def deliver():
            with contextlib.suppress(OSError), contextlib.closing(writer):
                while (entry := await delayed.get())[1]:
                    await asyncio.sleep(entry[0] - loop.time())
                    while self.held and self.held in entry[1] and not self.released.is_set():
                        self.holding.set()
                        await asyncio.sleep(0.05)
                    writer.write(entry[1])
                    await writer.drain()

        delivery = asyncio.create_task(deliver())
        with contextlib.suppress(OSError):
            while data := await reader.read(1 << 20):
                delayed.put_nowait((loop.time() + self.delay, data))
        delayed.put_nowait((0, b""))
        await delivery
