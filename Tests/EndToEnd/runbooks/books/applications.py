"""The runbooks of applications, and of finding out who is busy."""
import json

from books.access import become_operator, password
from clients import Client
from machines import Cluster
from pages import runbook
from shell import expect


def client_of(user: str, output: str) -> Client:
    client = Client()
    client.login = (user, password(output))
    return client


@runbook("applications", "applications#Remove an application")
def life(cluster: Cluster, add: str, add_user: str, show: str, remove_user: str, empty: str, remove: str) -> None:
    cluster.begin()
    become_operator(cluster)
    cluster.run(add)
    shop = client_of("shop-web", cluster.run(add_user))
    shop.log_in(cluster.host)
    shop.check(cluster.host)
    expect("unknown" in str(shop.ask(cluster.host, "SESSION", "VALIDATE", cluster.client.live[0])), "another's id is unknown")
    expect("shop" in cluster.run(show), "the list has the application")
    cluster.run(remove_user)
    expect(cluster.shell.attempt(remove).returncode == 1, "an application with data is not removed")
    cluster.run(empty)
    cluster.run(remove)
    expect("shop" not in cluster.run(show), "the application is gone")


@runbook("applications#Move a database")
def existing_database(cluster: Cluster, add: str) -> None:
    cluster.begin()
    become_operator(cluster)
    blog = client_of("blog-web", cluster.run("holdfast users add blog-web --role app"))
    blog.ask_all(cluster.host, [("SELECT", 1), ("SET", "post", "kept")])
    cluster.run(add)
    for node in cluster.nodes:
        expect(blog.ask(node.host, "GET", "post") == "kept", "the application starts in its database")


@runbook("diagnosis#Who is busy", "diagnosis#Connections", "diagnosis#A bug report")
def diagnose(cluster: Cluster, top: str, connections: str, kill: str, report: str) -> None:
    cluster.begin()
    cluster.run(connections)
    become_operator(cluster)
    secret = password(cluster.run("holdfast users add shop-web --role app"))
    expect("user" in cluster.run(top), "top prints a table")
    user, operator = cluster.client.login or ("", "")
    killed = cluster.run(kill, CLIENT=f"--no-auth-warning --user {user} --pass {operator} CLIENT")
    expect(killed.strip() == "0", "the user has no connection")
    cluster.run(report, "report.json")
    text = (cluster.folder / "report.json").read_text()
    expect(len(json.loads(text)["nodes"]) == len(cluster.nodes), "the report has every node")
    expect(not any(each in text for each in [secret, operator, *cluster.client.live]), "the report has no secret")
