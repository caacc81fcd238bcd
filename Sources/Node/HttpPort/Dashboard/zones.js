// Sorts the nodes into the zones of the configuration, and shows the state of each zone.

/** Returns the name of a node's zone; `null` if it has none. */
const zoneOf = ({ name }) => (Object.hasOwn(viewer.zones, name) ? viewer.zones[name] : null);

/** Returns the zones, by name. Nodes without a zone come last; if all are such, there is no title. */
function zonesOf(all) {
  const names = [...new Set(all.map(zoneOf))].filter((name) => name !== null).sort();
  return [...names, null].map((name) => {
    const nodes = all.filter((node) => zoneOf(node) === name);
    const members = nodes.filter((node) => node.member !== false);
    const title = name !== null ? `Zone ${name}` : names.length > 0 ? "No zone" : "";
    const isLost = name !== null && members.length > 0 && members.every((node) => !node.up);
    return { title, nodes, members, isLost };
  }).filter((zone) => zone.nodes.length > 0);
}

function zoneHeading({ title, members, isLost }) {
  const upCount = members.filter((node) => node.up).length;
  const className = isLost ? "bad" : upCount < members.length ? "warning" : "soft";
  const heading = element("div", undefined, { class: "zone-heading" });
  heading.append(
    element("b", title || "Nodes"), " ",
    element("span", `${upCount} of ${members.length} up`, { class: className }));
  return heading;
}

/** Shows a card for each zone, with a mark for each node. */
function showZones({ nodes, verdict }) {
  const symbols = { good: "✓", warning: "!", bad: "✕", soft: "–" };
  byId("zones").replaceChildren(...zonesOf(nodes).map((zone) => {
    const card = element("div", undefined, { class: zone.isLost ? "zone lost" : "zone" });
    card.append(zoneHeading(zone), ...zone.nodes.map((node) => {
      const [state, className] = stateOf(node, verdict);
      return element("span", `${symbols[className]} ${node.name}`, { class: className, title: state });
    }));
    return card;
  }));
}
