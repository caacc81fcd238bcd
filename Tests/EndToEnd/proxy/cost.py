"""Measures the proxy beside haproxy."""
import contextlib
import os
import pathlib
import re
import statistics

from deployment import OTHER_PORT, PORT, SHIFT, Deployment, mebibytes
from harness import ROOT, expect, running, with_our_ports

ROUNDS, REQUESTS, CLIENTS = 5, 20_000, 20
VALUE = "v" * 16_000


def processor_seconds(pid: int) -> float:
    fields = pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")")[-1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def pages(nodes: Deployment, port: int, pid: int) -> tuple[float, float]:
    """Returns the pages in a second, and the microseconds of the proxy's processor time for each."""
    options = f"-p {port} --user web -a {nodes.password} -n {REQUESTS} -c {CLIENTS} -r 1000 --csv".split()
    before, seconds = processor_seconds(pid), 0.0
    for command in (["SETEX", "page:__rand_int__", "1440", VALUE], ["GET", "page:__rand_int__"]):
        # It exits with an error at the first error reply.
        row = nodes.run("redis-benchmark", *options, *command).splitlines()[-1]
        seconds += 1 / float(row.split('","')[1])
    return 1 / seconds, (processor_seconds(pid) - before) / REQUESTS * 1e6


def check_rate(nodes: Deployment) -> None:
    text = with_our_ports((ROOT / "Tests/EndToEnd/proxy/haproxy.cfg").read_text(), SHIFT).replace(f":{PORT}", f":{OTHER_PORT}")
    text = re.sub(r"(?m)^(    default-server .*)", r"\1 ssl check-ssl ca-file ca.pem", text)
    (nodes.work / "haproxy.cfg").write_text(text)
    with nodes.proxy() as ours, running(nodes.work, OTHER_PORT, "haproxy", "-db", "-f", "haproxy.cfg") as theirs:
        rounds = [(pages(nodes, PORT, ours), pages(nodes, OTHER_PORT, theirs)) for _ in range(ROUNDS)]
    for name, results in zip(("proxy", "haproxy"), zip(*rounds, strict=True), strict=True):
        rate, cost = map(statistics.median, zip(*results, strict=True))
        print(f"{name}: {rate:.0f} pages a second, {cost:.0f} µs of its processor time for each")
    ratio = statistics.median(own[0] / other[0] for own, other in rounds)
    print(f"ratio of the rates: {ratio:.2f}")
    expect(ratio >= 0.8, "the proxy has less than 0.8 of haproxy's rate")


def check_memory(nodes: Deployment) -> None:
    with nodes.proxy() as pid, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(nodes.client()) for _ in range(1_000)]
        for _ in range(3):
            for number, client in enumerate(clients):
                expect(client.ask("SETEX", f"page:{number}", 1440, VALUE).value == b"OK", "a save has failed")
                expect(len(client.ask("GET", f"page:{number}").value) == len(VALUE), "a page is wrong")
        whole = mebibytes(pid, "VmHWM")
        for command in (["SETEX", "page", 1440, VALUE], ["GET", "page"]) * 3:
            for client in clients:
                client.send(command)
            expect(all(client.read().kind != "-" for client in clients), "a page has failed")
        peak, program = mebibytes(pid, "VmHWM"), mebibytes(pid, "RssFile")
    print(f"memory with 1,000 clients: {whole} MiB, and {peak} MiB if all send at once; the program's file has {program} MiB")
    expect(whole < 50, "the proxy needs 50 MiB or more")
