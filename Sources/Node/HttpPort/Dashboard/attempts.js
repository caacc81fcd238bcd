// Shows the refused attempts, and the addresses that most come from.

function showAttempts(cluster) {
  const rows = [];
  for (const [key, kind] of [["unknownIDs", "unknown session ids"], ["denials", "denials"]]) {
    const byAddress = new Map();
    for (const node of cluster.nodes) {
      for (const [address, count] of Object.entries(node[key].lastMinute)) {
        byAddress.set(address, (byAddress.get(address) ?? 0) + count);
      }
    }
    const worst = [...byAddress].sort((a, b) => b[1] - a[1]).slice(0, 5)
      .map(([address, count]) => `${address}: ${count}`);
    const count = cluster.nodes.reduce((sum, node) => sum + node[key].total, 0);
    rows.push([kind, count, worst.join(", ") || "none"]);
  }
  table("attempts", ["Kind", "Since the running nodes started", "Last minute, by address"], rows);
}
