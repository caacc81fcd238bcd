"""What the tool does if an option is left out, and how it sets machines up."""
import json
import os
import pathlib
import signal
from typing import Any

from harness import expect
from machines import HOSTS, TLS, Cluster, ask


def options(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder, TLS) as cluster:
        def policy(words: str) -> Any:
            return json.loads(cluster.tool(f"policy set web {words} --json 2>/dev/null"))

        cluster.start()
        # From here on the tool has only the keys.
        cluster.tool("users add ops --role operator --quiet > ops")
        policy("--preset owasp-high --agent exact --max-evict 3")
        kept = policy("--places")
        expect((kept["agent"], kept["max"], kept["rotate"], kept["reuse"]) == ("exact", "3 evict", 900, "end"), f"{kept}")
        changed = policy("--rotate off --max-evict off --no-places")
        expect((changed["agent"], changed["max"], changed["rotate"], "places" in changed) == ("exact", None, None, False),
               f"{changed}")
        cluster.refuses("holdfast policy set web --idle 14d", 1, "Also name 'ttl'")
        expect(policy("--replace --idle 14d --ttl off")["agent"] == "off", "--replace keeps a setting")
        cluster.tool("apply --print > settings.yaml && holdfast apply settings.yaml")
        cluster.tool("session-keys add sess: --remember 2h")
        rule = json.loads(cluster.tool("session-keys add sess: --except-suffix _LOCK --json 2>/dev/null"))
        expect(rule["remember"] == 7200, f"{rule}")

        cluster.tool("apps add shop")
        cluster.refuses("holdfast users add web --role app", 64, "--app")
        cluster.tool("users add web --role app --app shop --quiet > web")
        cluster.tool("session create alice --user web --password-file web")
        for command in "revoke-all alice", "forget alice", "list alice --user ops --password-file ops", "events --all --once":
            cluster.refuses(f"holdfast session {command}", 64, "several applications")
        expect(json.loads(cluster.tool("session revoke-all alice --app shop --json"))["ended"] == 1, "the session stays")


def doctor(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder, TLS, count=3) as cluster:
        def findings() -> dict[str, str]:
            report = json.loads(cluster.tool("doctor --json --waive backup 2>/dev/null", None))
            return {finding["check"]: finding["problem"] for finding in report["findings"]}

        cluster.start()
        ask("ZADD", "jobs", 1, "a")
        ask("NONSENSE", source=HOSTS[0])
        expect(not {"ports", "commands", "zones"} & set(findings()), f"{findings()}")
        ask("brpop", "jobs", 1, source=HOSTS[0])
        ask("EVAL", "return redis.call('ZCARD', KEYS[1])", 1, "jobs", source=HOSTS[0])
        rule = f"add rule ip wall in ip daddr {HOSTS[1]} tcp dport {{ 7201, 7401 }} reject"
        cluster.run(f"nft 'add table ip wall; add chain ip wall in {{ type filter hook input priority 0; }}; {rule}'")
        found = findings()
        cluster.run("nft delete table ip wall")
        expect("BRPOP" in found["commands"] and "ZCARD" in found["commands"] and "of n2." in found["ports"], f"{found}")


def invitations(folder: pathlib.Path, _: bool) -> None:
    with Cluster(folder, TLS, count=3) as cluster, Cluster(folder / "foreign", TLS, count=3) as foreign:
        def join(name: str, file: str = "-") -> str:
            return f"holdfast join {file} --directory m/{name}" + (f" --node {name}" if name[0] == "n" else "")

        def start(name: str) -> None:
            cluster.spawn(name, config=folder / f"m/{name}/holdfast.yaml")

        cluster.tool("invite node > first")
        expect((folder / "first").stat().st_mode & 0o077 == 0, "others can read the invitation")
        cluster.refuses(f"head -n 4 first | {join('n1')}", 65, "cut off")
        cluster.refuses(f"sed '3s/./+/' first | {join('n1')}", 65, "damaged")
        cluster.refuses(f"true | {join('n1')}", 65, "empty")
        for name in cluster.names:
            cluster.run(join(name, "first"))
            start(name)
        expect((folder / "m/n1/keys").stat().st_mode & 0o077 == 0, "others can read the keys")
        cluster.tool("users add web --role app")
        expect("Wrote" not in cluster.run(join("n2", "first")), "a repeat changes files")
        cluster.kill("n3")
        for kind in "proxy", "backups":
            cluster.run(f"holdfast invite {kind} > {kind} && {join(kind, kind)} && {join(kind, kind)}")
        expect("Wrote" not in cluster.run(f"holdfast invite proxy | {join('proxy')}"), "a new invitation changes files")
        expect(not list(folder.glob("m/[pb]*/keys*")), "a machine without a node has the keys")
        cluster.run("holdfast backup backup $(sed -n 's/^CLUSTER=//p' m/backups/cluster.env)")
        cluster.refuses("holdfast session list alice $(sed -n 's/^CLUSTER=//p' m/backups/cluster.env)", 1, "permissions")
        output = cluster.run(f"holdfast invite backups | {join('backups')}")
        expect("holdfast users remove backups" in output, "join does not name the machine's previous user")
        cluster.tool("users remove backups")
        cluster.refuses(join("backups", "backups"), 73, "outdated")

        files = cluster.run("find m -type f | sort | xargs md5sum")
        for kind, name in ("node", "n1"), ("proxy", "proxy"):
            foreign.tool(f"invite {kind} > ../other")
            cluster.refuses(join(name, "other"), 73, "cluster")
        cluster.refuses(join("proxy2", "other"), 73, "another cluster")
        (folder / "n3").rename(folder / "lost")
        cluster.refuses(join("n3", "first"), 73, "--replace n3")
        expect(cluster.run("find m -type f | sort | xargs md5sum") == files, "a refusal has changed files")

        cluster.refuses("holdfast invite node --replace n2", 1, "is running")
        for name, words in ("n3", "--replace n3"), ("n5", f"--add {HOSTS[3]} --data {folder}/n5"):
            step = json.loads(cluster.run(f"holdfast invite node {words} 2>/dev/null | {join(name)} --json 2>/dev/null"))["next"]
            start(name)
            cluster.run(f"until grep -q 'waits for .holdfast members' {cluster.log(name)}; do sleep 0.1; done")
            cluster.run(step[-1])
        cluster.refuses(join("n2", "first"), 73, "outdated")
        cluster.run(f"holdfast invite node | {join('n2')}")
        cluster.refuses(join("n2", "first"), 73, "has changed since")

        old = json.loads(cluster.tool("keys list keys --json"))["active"]
        for step, following in ("new keys", "rotate"), ("rotate keys", "remove"), (f"remove keys {old}", "done"):
            cluster.run(f"holdfast invite node > before && holdfast keys {step} && holdfast invite node > after")
            if following == "done":
                files = cluster.run("find m -type f | sort | xargs md5sum")
                # A running node would write its identity again.
                cluster.processes["n2"].send_signal(signal.SIGSTOP)
                os.waitpid(cluster.processes["n2"].pid, os.WUNTRACED)
                (folder / "n2/identity").rename(folder / "identity")
                cluster.refuses(join("n2", "after"), 73, "--replace n2")
                (folder / "identity").rename(folder / "n2/identity")
                cluster.processes["n2"].send_signal(signal.SIGCONT)
                expect(cluster.run("find m -type f | sort | xargs md5sum") == files, "a refusal has left the removed key")
            for name in "n1", "n2", "n3", "n5":
                cluster.run(join(name, "after"))
                cluster.processes[name].send_signal(signal.SIGHUP)
            cluster.refuses(join("n2", "before"), 73, "has newer keys")
            cluster.tool(f"keys status keys --until {following}")
        expect((folder / f"m/n2/keys.removed-{old}").exists(), "the removed key is lost")
