"""Compares what `holdfast members` and `holdfast rebalance` claim with the members that the leaders report. No I/O."""
import dataclasses
import json
from collections.abc import Iterator

from node import Node

REPLICAS = 3
# For each group, the role of each member.
Groups = list[dict[Node, str]]


@dataclasses.dataclass(frozen=True)
class Change:
    """`members add`, `remove` or `replace`; without a node that joins or leaves, `rebalance`."""

    joining: Node | None = None
    leaving: Node | None = None
    draining: tuple[Node, ...] = ()

    @property
    def arguments(self) -> list[str]:
        if self.joining and self.leaving:
            return ["members", "replace", "--node", self.leaving.name, "--by", self.joining.name]
        if node := self.joining or self.leaving:
            return ["members", "add" if self.joining else "remove", "--node", node.name]
        return ["rebalance", "--json", *(word for each in self.draining for word in ("--drain", each.name))]

    @property
    def kind(self) -> str:
        return self.arguments[1] if self.joining or self.leaving else "drain" if self.draining else "rebalance"

    def __str__(self) -> str:
        return " ".join(self.arguments)

    def may_fill(self, node: Node) -> bool:
        """Whether the command may move a group to the node."""
        return self.kind != "add" and node not in (self.leaving, *self.draining)


def leftovers(removed: list[Node], groups: Groups) -> Iterator[str]:
    for node in removed:
        if roles := {number: group[node] for number, group in enumerate(groups) if node in group}:
            yield f"{node.name} was removed, but has these roles in groups: {roles}"


def broken(change: Change, output: str, rivals: list[Change], groups: Groups) -> Iterator[str]:
    """Yields the false claims of a command that exited with 0. `rivals` may have acted since it last read the cluster."""
    if change.joining and change.joining not in groups[0]:
        yield f"{change.joining.name} is no member"
    if change.leaving:
        yield from leftovers([change.leaving], groups)
    for node in change.draining:
        held = [number for number, group in enumerate(groups) if node in group and (number or group[node] != "learner")]
        if held and not any(rival.may_fill(node) for rival in rivals):
            yield f"{node.name} was drained, but holds groups {held}"
    for number, group in enumerate(groups):
        if sum(role in ("voter", "incoming") for role in group.values()) != REPLICAS:
            yield f"group {number} does not have {REPLICAS} voters: {describe(group)}"
    if change.kind in ("rebalance", "drain") and all(rival.kind == "add" for rival in rivals):
        yield from misplaced([each["to"] for each in json.loads(output)["groups"]], groups)


def misplaced(plan: list[list[str]], groups: Groups) -> Iterator[str]:
    for number, (names, group) in enumerate(zip(plan, groups, strict=True)):
        # All other nodes are learners of group 0.
        placed = {node: role for node, role in group.items() if number or role != "learner"}
        if describe(placed) != dict.fromkeys(names, "voter"):
            yield f"group {number} was planned for {names}, but has {describe(placed)}"
        elif len({node.zone or node.name for node in placed}) != REPLICAS:
            yield f"group {number} has two replicas in one zone: {names}"


def unbalanced(groups: Groups) -> Iterator[str]:
    """Yields the zones whose nodes differ by more than one group."""
    for zone in {node.zone for node in groups[0]}:
        votes = {node.name: sum(group.get(node) == "voter" for group in groups) for node in groups[0] if node.zone == zone}
        if max(votes.values()) - min(votes.values()) > 1:
            yield f"the groups are not spread evenly: {votes}"


def describe(group: dict[Node, str]) -> dict[str, str]:
    return {node.name: role for node, role in group.items()}
