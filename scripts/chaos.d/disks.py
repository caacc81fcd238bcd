"""Makes disks fail, stall, lose power or fill up, with the library of Tests/Tools/DiskFaults, and damages files."""
import contextlib
import shutil
import time

from common import Part, Unfit


class Disks(Part):
    def spoil(self, nodes, kind, seconds, before=lambda: None, meanwhile=time.sleep, **more):
        """Makes the next sync of each node's log fail (`error`), stall (`hang`), or meet a power cut (`cut`), which
        loses unsynced data. Calls `before`, arms the fault, calls `meanwhile(seconds)`, and restarts the nodes."""
        cluster = self.cluster
        files = {}
        for node in nodes:
            armed, report = files[node] = [cluster.folder / f"{node.name}.{end}" for end in ("armed", "struck")]
            faults = {
                "DISK_FAULT_DIRECTORY": node.data, "DISK_FAULT_CALL": "fdatasync", "DISK_FAULT_AT": 1,
                "DISK_FAULT_KIND": kind, "DISK_FAULT_ARMED": armed, "DISK_FAULT_REPORT": report,
                "DISK_FAULT_SEED": cluster.chance.randrange(1 << 32), **more,
            }
            cluster.processes.restart(node, **faults)
            node.may_end_with = {74, 99}
        before()
        for armed, _ in files.values():
            armed.touch()
        meanwhile(seconds)
        for node, (armed, report) in files.items():
            cluster.note(f"disk: {kind} at {node.name}", report.exists() and report.stat().st_size > 0)
            node.process.kill()
            node.process.wait()
            armed.unlink()
            report.unlink(missing_ok=True)
            cluster.processes.start(node)
        cluster.wait_until_ready()

    def cut_power(self, nodes):
        """Cuts the power of the nodes during a write, and starts them again."""
        # While a slow disk stores a batch, the next one grows.
        self.spoil(nodes, "cut", 2, DISK_FAULT_AT=3, DISK_FAULT_MILLISECONDS=200)

    def limit(self, node):
        """Restarts a node on a disk whose size `leave_free` sets."""
        node.space.write_text(f"{1 << 30}\n")
        self.cluster.processes.restart(node, DISK_FAULT_DIRECTORY=node.data, DISK_FAULT_ROOM=node.space)

    def leave_free(self, node, free):
        """Resizes the disk of a node so that `free` bytes are free."""
        cluster = self.cluster
        used = 0
        for file in node.data.rglob("*"):
            # The node removes files meanwhile.
            with contextlib.suppress(FileNotFoundError):
                used += file.stat().st_size if file.is_file() else 0
        new = node.space.with_suffix(".new")
        new.write_text(f"{used + free}\n")
        new.rename(node.space)
        # Half a batch on the disk ends the process.
        node.may_end_with = {74}
        wanted = ("ok",) if free > 16 << 20 else ("low", "full")
        problem = f"{node.name} does not report its disk as {wanted[0]}"
        cluster.wait(lambda: not node.is_up or node.info().get("disk") in wanted, problem)
        cluster.note(f"full disk: {node.name}, {free >> 20} MiB free")

    def fill(self, nodes):
        """Fills the disks of a majority. Then no member may acknowledge a write."""
        cluster = self.cluster
        for node in nodes:
            self.leave_free(node, 0)
        cluster.wait(lambda: all(not n.is_up or n.info().get("disk") == "full" for n in nodes), "a disk is not full")
        for node in cluster.members:
            try:
                node.ask("SET", "full-disk", 1)
            except OSError as error:
                cluster.note(f"write without space: {node.name}, {error}")
            else:
                raise Unfit(f"{node.name} acknowledged a write while the disks of a majority were full")

    def free(self, nodes):
        """Frees the disks, and starts the nodes that a failed write has ended."""
        for node in nodes:
            self.leave_free(node, 1 << 30)
            if not node.is_up:
                self.cluster.processes.start(node)
        self.cluster.wait_until_ready()

    def flip_bit(self, node):
        """Ends a node, flips a bit in the newest rows of its log or in a group's newest snapshot, and starts it."""
        cluster = self.cluster
        cluster.processes.crash(node)
        newest = {}
        for file in node.data.glob("snapshots/*.snapshot"):
            group, index, _ = file.stem.split("-")
            newest[group] = max(newest.get(group, (-1, None)), (int(index), file))
        file = cluster.chance.choice([node.data / "log.db-wal", *(file for _, file in newest.values())])
        # SQLite reads the write-ahead log up to the first damaged frame. The first frame follows 56 bytes of headers.
        place = cluster.chance.randrange(*((56, 4152) if file.suffix == ".db-wal" else (0, file.stat().st_size)))
        with open(file, "r+b") as opened:
            opened.seek(place)
            byte = opened.read(1)[0]
            opened.seek(place)
            opened.write(bytes([byte ^ 1 << cluster.chance.randrange(8)]))
        # A node keeps damaged files under another name.
        before = len(list(node.data.rglob("*damaged*")))
        cluster.processes.start(node)
        cluster.wait_until_repaired(node)
        found = len(list(node.data.rglob("*damaged*"))) > before
        cluster.note(f"bit flip: {node.name}, {file.name}, byte {place}", found)

    def restore_old_copy(self, node, seconds):
        """Restarts a node with a copy of its files that is `seconds` old."""
        cluster = self.cluster
        image = node.data.with_suffix(".image")
        cluster.processes.crash(node)
        shutil.copytree(node.data, image)
        cluster.processes.start(node)
        cluster.wait_until_repaired(node)
        old = node.stored()
        time.sleep(seconds)
        new = node.stored()
        cluster.processes.crash(node)
        shutil.rmtree(node.data)
        image.rename(node.data)
        cluster.processes.start(node)
        cluster.wait_until_repaired(node)
        cluster.note(f"old image: {node.name}, {new - old} entries less", new > old)
