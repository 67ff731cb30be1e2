"""The result of a container's health check, in the words that Compose and `explain` share."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.client.diagnosis.findings import mask_secrets, secret_values
from labkit.client.diagnosis.mentions import variables_of

_OUTPUT_MAX = 300


def failed_check(details: Json) -> Json:
    """Return the record of a container's last failed health check, which is empty if none has."""
    checks = (details["State"].get("Health") or {}).get("Log") or ()
    return next((check for check in reversed(checks) if check["ExitCode"]), {})


def describe_check(details: Json, *, with_output: bool = True) -> str:
    """Return a container's health check and its last failure, without secrets."""
    config, check = details["Config"], failed_check(details)
    secrets = secret_values(variables_of(config.get("Env")))
    test = (config.get("Healthcheck") or {}).get("Test") or []
    command = mask_secrets(" ".join(test[1:]), secrets)
    if not check:
        return f"its health check `{command}` has not finished yet"
    text = f"its last health check `{command}` exited with {check['ExitCode']}"
    output = " ".join(mask_secrets(check.get("Output") or "", secrets).split())
    if not output:
        return f"{text} and no output"
    return f"{text}: {output[-_OUTPUT_MAX:]}" if with_output else text
