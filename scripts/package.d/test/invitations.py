"""The commands of docs/operations/install.md on five machines, and then a further and a replaced node."""
import re
import shlex
import shutil

import service
from common import ROOT, Paths, expect, wait_for
from machine import Machine, machines
from proxy import ask


def follow(everyone: list[Machine]) -> tuple[int, str]:
    """Runs the page's lines on the first machine. Returns their number, and their output."""
    section = (ROOT / "docs/operations/install.md").read_text().split("\n## Set up the cluster\n")[1].split("\n## ")[0]
    lines, output = re.findall(r"(?m)^    (.+)", section), ""
    for line in lines:
        pipe = re.fullmatch(r"holdfast invite (.+) \| (?:ssh root@10\.0\.0\.(\d) )?holdfast join -", line)
        if pipe:
            output += everyone[0].invite(everyone[int(pipe[2] or 1) - 1], *pipe[1].split()) + "\n"
        else:
            line = re.sub(r"10\.0\.0\.(\d)", lambda found: everyone[int(found[1]) - 1].host.address, line)
            output += everyone[0].run(*shlex.split(line)) + "\n"
    return len(lines), output


def run_next_step(machine: Machine, output: str) -> None:
    machine.run(*shlex.split(output.split("Next, run:")[1]))


def check(paths: Paths) -> str:
    with machines(paths, "alpha", "beta", "gamma", "web", "vault") as everyone:
        for machine in everyone:
            machine.install(paths.package)
        first, second, third, web, vault = everyone
        count, output = follow(everyone)
        expect(count <= 10 and output.rstrip().endswith("Ready for production."), f"{count} commands print: {output}")
        login = "AUTH web " + re.findall(r"shown only now: (\S+)", output)[0]
        wait_for("the proxy", lambda: ask(web, login, "SET visits 7") == "+OK")
        for machine in web, vault:
            expect(not machine.run("find", "/etc", "-path", "*holdfast*", "-name", "keys*"), f"{machine.name} has the keys")
        expect("Wrote" not in first.invite(second, "node") + first.invite(web, "proxy"), "a repeat has changed files")

        third.run("systemctl", "stop", "holdfast")
        shutil.rmtree(third.tree / "var/lib/holdfast")
        third.run("install", "-d", "-o", "holdfast", "-g", "holdfast", "-m", "700", "/var/lib/holdfast")
        run_next_step(third, first.invite(third, "node", "--replace", "n3"))
        run_next_step(web, first.invite(web, "node", "--add", web.host.address, "--data", "/srv/holdfast"))
        for machine in second, third:
            first.invite(machine, "node")
        service.wait_until_ready([second])
        expect(ask(web, login, "INCR visits") == ":8", "a write is lost")
        expect(second.run("holdfast", "doctor").rstrip().endswith("Ready for production."), "doctor has a finding")
    return f"{count} commands to 'Ready for production'; then a replaced and a further node"
