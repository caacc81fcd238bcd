"""The pauses of validations and logins, and the failed checks at the gateway, after kill -9 of another node."""
import pauses

ROUNDS = pauses.ROUNDS
LABELS = {
    "validation-ms": "longest pause of validations, ms",
    "login-ms": "longest pause of logins, ms",
    "failed-checks": "failed checks at the gateway",
    "outage-ms": "until all groups take logins, ms",
}


def measure(options):
    found = pauses.after_kills(options, options.rounds)
    lines = [f"{'after kill -9 of another node':<36}{'median':>8}{'worst':>8}"]
    lines += [f"  {text:<34}{found[name]['median']:>8g}{found[name]['worst']:>8g}" for name, text in LABELS.items()]
    gaps = [round(pause / 1000, 3) for pause in found["outage-ms"]["rounds"]]
    return {"median": round(found["outage-ms"]["median"] / 1000, 3), "gaps": gaps, **found}, lines
