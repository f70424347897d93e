"""A slow link between a program and some ports of this machine, which can be cut.

Nodes tell their callers where to find them, so a forwarder on other ports would be bypassed. The program therefore runs in a network
namespace of its own. There this file, as a script, opens the same ports, hands their sockets to the Link, and becomes the program.
"""
import asyncio
import contextlib
import os
import socket
import subprocess
import sys
import threading

WINDOW_CHUNKS = 64  # A connection has so many chunks on their way in each direction.
CHUNK_BYTES = 256 * 1024


class Link:
    def __init__(self, folder):
        self.path, self.delays, self.is_cut, self.far_connections = folder / "link.sock", {}, False, set()
        self.handover = socket.socket(socket.AF_UNIX)
        self.handover.bind(str(self.path))
        self.handover.listen()
        self.loop, self.closing = asyncio.new_event_loop(), asyncio.Event()
        threading.Thread(target=lambda: asyncio.run(self.closing.wait(), loop_factory=lambda: self.loop), daemon=True).start()
        threading.Thread(target=self.take_listeners, daemon=True).start()

    def close(self):
        self.handover.shutdown(socket.SHUT_RDWR)
        self.loop.call_soon_threadsafe(self.closing.set)

    def wrap(self, words, near_ports, far_ports, round_trip_seconds):
        """Returns the words that run the program `words` behind the link. Only the far ports are delayed and cut."""
        self.delays = {**dict.fromkeys(near_ports, 0), **dict.fromkeys(far_ports, round_trip_seconds / 2)}
        return ["unshare", "-rn", sys.executable, "-B", __file__, self.path, ",".join(map(str, self.delays)), *words]

    def cut(self):
        """All bytes get lost from now on, and nobody is told."""
        self.is_cut = True

    def mend(self):
        """Connections that have lost bytes are reset."""
        def reset():
            self.is_cut = False
            for writer in self.far_connections:
                writer.transport.abort()
        self.loop.call_soon_threadsafe(reset)

    def take_listeners(self):
        with self.handover, contextlib.suppress(OSError):  # accept() fails after close().
            while True:
                with self.handover.accept()[0] as caller:
                    descriptors = socket.recv_fds(caller, 1, 64)[1]
                for descriptor in descriptors:
                    server = asyncio.start_server(self.serve, sock=socket.socket(fileno=descriptor), limit=CHUNK_BYTES)
                    asyncio.run_coroutine_threadsafe(server, self.loop).result()

    async def serve(self, reader, writer):
        port = writer.get_extra_info("sockname")[1]
        delay = self.delays[port]
        with contextlib.suppress(OSError), contextlib.closing(writer):
            server_reader, server_writer = await asyncio.open_connection("127.0.0.1", port, limit=CHUNK_BYTES)
            if delay:
                self.far_connections.add(writer)
            with contextlib.closing(server_writer):
                tasks = [asyncio.create_task(part) for ends in ((reader, server_writer), (server_reader, writer))
                         for part in self.carry(*ends, delay)]
                await asyncio.wait(tasks[1::2], return_when=asyncio.FIRST_COMPLETED)
                for task in tasks:
                    task.cancel()
        self.far_connections.discard(writer)

    def carry(self, reader, writer, delay):
        """Returns the two coroutines of one direction. The second one ends with the connection."""
        chunks: asyncio.Queue = asyncio.Queue(WINDOW_CHUNKS)

        async def take():
            with contextlib.suppress(OSError):
                while data := await reader.read(CHUNK_BYTES):
                    if not (delay and self.is_cut):
                        await chunks.put((self.loop.time() + delay, data))
            while delay and self.is_cut:
                await asyncio.sleep(0.1)
            await chunks.put((self.loop.time() + delay, b""))

        async def give():
            with contextlib.suppress(OSError):
                while (chunk := await chunks.get())[1]:
                    await asyncio.sleep(chunk[0] - self.loop.time())
                    writer.write(chunk[1])
                    await writer.drain()

        return take(), give()


def enter(path, ports, *words):
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True, env={"PATH": f"{os.environ['PATH']}:/usr/sbin:/sbin"})
    listeners = [socket.create_server(("127.0.0.1", int(port))) for port in ports.split(",")]
    for listener in listeners:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with socket.socket(socket.AF_UNIX) as handover:
        handover.connect(path)
        socket.send_fds(handover, [b"x"], [listener.fileno() for listener in listeners])
    os.execv(words[0], words)


if __name__ == "__main__":
    enter(*sys.argv[1:])
