"""Adds, removes and replaces members while a scenario injects other faults."""
import contextlib
import signal
import threading
import time

from common import START_SECONDS, Part, Unfit, run


class Membership(Part):
    def adding(self, node):
        return self.changing([*self.cluster.members, node], "add", "--node", node.name, joining=node)

    def removing(self, node):
        return self.changing(self.cluster.others(node), "remove", "--node", node.name, leaving=node)

    def replacing(self, old, new):
        members = [*self.cluster.others(old), new]
        return self.changing(members, "replace", "--node", old.name, "--by", new.name, joining=new, leaving=old)

    @contextlib.contextmanager
    def changing(self, members, *words, joining=None, leaving=None):
        """Runs `holdfast members` while the body runs, and retries it until the change is complete."""
        cluster = self.cluster
        cluster.config = cluster.write_config([*cluster.members, *([joining] if joining else [])])
        if joining:
            cluster.processes.start(joining, "--join")
        problems = []
        change = threading.Thread(target=self.change_members, args=(words, problems), daemon=True)
        change.start()
        yield
        change.join(2 * START_SECONDS)
        if problems or change.is_alive():
            raise Unfit(f"members {' '.join(words)}: {problems or 'does not end'}")
        # First, because a node that is still starting would miss its name in the new configuration.
        if leaving:
            leaving.process.kill()
            leaving.process.wait()
            leaving.may_end_with = {-signal.SIGKILL}
        cluster.members = members
        cluster.config = cluster.write_config(members)
        cluster.note(f"members: {' '.join(words)}")

    def change_members(self, words, problems):
        cluster = self.cluster
        end = time.monotonic() + START_SECONDS
        while True:
            done = run(cluster.programs / "holdfast", "members", *words, "--config", cluster.config, check=False)
            if done.returncode == 0:
                return
            if done.returncode not in (1, 75) or time.monotonic() > end:
                return problems.append(f"code {done.returncode}: {done.stdout}{done.stderr}")
            time.sleep(0.5)
