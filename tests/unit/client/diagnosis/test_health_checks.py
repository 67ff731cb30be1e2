"""The description of a failed health check."""

from labkit.client.diagnosis.health_checks import describe_check


def test_neither_the_command_nor_its_output_shows_a_password():
    test = ["CMD", "redis-cli", "-a", "hunter2", "ping"]
    details = {
        "Config": {"Healthcheck": {"Test": test}, "Env": ["DB_PASSWORD=swordfish"]},
        "State": {"Health": {"Log": [{"ExitCode": 1, "Output": "refused swordfish\n"}]}},
    }
    expected = "its last health check `redis-cli -a *** ping` exited with 1: refused ***"
    assert describe_check(details) == expected
