// Shows the policies.

function binding(policy) {
  const parts = [];
  if (policy["ip-bits"] !== "0/0") parts.push(`network ${policy["ip-bits"]}`);
  if (policy.agent !== "off") parts.push(`agent ${policy.agent}`);
  if (policy.proof !== null) parts.push(`key, every ${duration(policy.proof)}`);
  return parts.length > 0 ? `${parts.join(", ")}; else ${policy.mismatch}` : "–";
}

async function refreshPolicies() {
  try {
    const policies = await ask("dashboard/policies");
    const heads = ["Name", "Idle timeout", "Lifetime", "Per subject", "New id after", "Bound to", "Places"];
    table("policies", heads, policies.map((policy) => [
      policy.groups === policy.of
        ? policy.name
        : element("span", `${policy.name} (only in ${policy.groups} of ${policy.of} groups)`,
          { class: "warning" }),
      duration(policy.idle), duration(policy.ttl), policy.max ?? "–", duration(policy.rotate),
      binding(policy), policy.places ?? "–",
    ]));
    setText("policies-note", policies.length === 0 ? "None. 'holdfast policy set' adds one." : "");
  } catch (error) {
    setText("policies-note", `Not up to date: ${error.message}.`);
  }
}
