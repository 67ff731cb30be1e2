"""Random values, odd ones above all, for every field of the bodies that the engine reads."""

from dataclasses import fields

from labkit.host.engine.model import config, host_config

ODD = [
    "", " ", "0", "-1", "a", "a:b", "/", "/a", "a=b", "3002-3003", "3002-3003/tcp", "80/udp",
    "0/tcp",    "70000/tcp", "x/tcp", "80/tcp/x", "é", "\u2028", "'\"$`", "a b", "%s{}", "no",
    "999999999999999999999", "1-", "::1", "10.0.0.1", "x" * 300, "NONE", "CMD", "host", "none",
]  # fmt: skip
NUMBERS = [0, 1, -1, 7, 100, 1000, 65_535, 1 << 31, 10**15, (1 << 63) - 1, -(1 << 63)]
STRUCTS = {
    cls.__name__: cls
    for module in (config, host_config)
    for cls in vars(module).values()
    if isinstance(cls, type) and hasattr(cls, "__dataclass_fields__")
}


def value(go, rng):
    """A value of a Go type, by the name that the engine's own tables give it."""
    if go.startswith("*"):
        return None if rng.random() < 0.3 else value(go[1:], rng)
    if go.startswith("[]"):
        return [value(go[2:], rng) for _ in range(rng.randint(0, 2))]
    if go.startswith("map[string]"):
        return {rng.choice(ODD): value(go[11:], rng) for _ in range(rng.randint(0, 2))}
    if go == "string":
        return rng.choice(ODD)
    if go == "bool":
        return rng.random() < 0.5
    if go.startswith(("int", "uint")) and go != "interface {}":
        return rng.choice(NUMBERS)
    if go.rpartition(".")[2] in STRUCTS:
        return body(STRUCTS[go.rpartition(".")[2]], rng, 0.7)
    return rng.choice([None, "x", 1, [], {}, {"a": None}])


def body(cls, rng, share):
    """A JSON object with a share of the fields of `cls`."""
    return {
        field.metadata["key"]: value(field.metadata["kind"].go, rng)
        for field in fields(cls)
        if rng.random() < share
    }
