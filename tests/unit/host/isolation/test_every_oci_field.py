"""Every field of the OCI runtime specification 1.3 works, is refused, or is told by name."""

import re
from pathlib import Path

import pytest

import labkit.host.isolation.oci
from labkit.host.isolation.oci.unsupported import UNSUPPORTED, unsupported

_IDS = "containerID hostID size"
_HOOK = "path args env timeout"
_RATE = "major minor rate"
FIELDS = {
    "": "ociVersion root mounts process hostname domainname hooks annotations linux",
    "root": "path readonly",
    "mounts": "destination source type options uidMappings gidMappings",
    "process": "terminal consoleSize cwd env args commandLine rlimits apparmorProfile capabilities "
    "noNewPrivileges oomScoreAdj scheduler selinuxLabel ioPriority execCPUAffinity user",
    "process.consoleSize": "height width",
    "process.capabilities": "bounding permitted effective inheritable ambient",
    "process.rlimits": "type soft hard",
    "process.user": "uid gid umask additionalGids username",
    **{
        f"hooks.{kind}": _HOOK
        for kind in (
            *("prestart", "createRuntime", "createContainer", "startContainer", "poststart"),
            "poststop",
        )
    },
    "linux": "namespaces uidMappings gidMappings timeOffsets devices netDevices cgroupsPath "
    "rootfsPropagation seccomp sysctl maskedPaths readonlyPaths mountLabel intelRdt memoryPolicy "
    "personality resources",
    "linux.namespaces": "type path",
    "linux.uidMappings": _IDS,
    "linux.gidMappings": _IDS,
    "linux.devices": "type path major minor",
    "linux.seccomp": "defaultAction defaultErrnoRet architectures flags listenerPath "
    "listenerMetadata syscalls",
    "linux.seccomp.syscalls": "names action errnoRet args",
    "linux.seccomp.syscalls.args": "index value valueTwo op",
    "linux.resources": "unified devices pids blockIO memory cpu hugepageLimits rdma network",
    "linux.resources.devices": "allow type major minor access",
    "linux.resources.pids": "limit",
    "linux.resources.blockIO": "weight leafWeight weightDevice throttleReadBpsDevice "
    "throttleWriteBpsDevice throttleReadIOPSDevice throttleWriteIOPSDevice",
    "linux.resources.blockIO.throttleReadBpsDevice": _RATE,
    "linux.resources.memory": "limit reservation swap kernel kernelTCP swappiness disableOOMKiller "
    "useHierarchy checkBeforeUpdate",
    "linux.resources.cpu": "shares quota burst period realtimeRuntime realtimePeriod cpus mems "
    "idle",
}


def string_literals():
    """Every word in quotes that the code which reads a bundle has."""
    here = Path(labkit.host.isolation.oci.__file__).parent
    writers = ("unsupported.py", "config_writer.py", "template.py", "features.py", "reports.py")
    paths = [path for path in here.glob("*.py") if path.name not in writers]
    text = "".join(path.read_text() for path in [*paths, *here.parent.glob("seccomp/*.py")])
    return set(re.findall(r"""["'](\w+)["']""", text))


def test_every_oci_field_is_read_or_listed_as_unsupported():
    vocabulary = string_literals()
    silent = [
        field_path
        for group, names in FIELDS.items()
        for name in names.split()
        if name not in vocabulary
        and (field_path := f"{group}.{name}".lstrip(".")) not in UNSUPPORTED
    ]
    assert silent == []


@pytest.mark.parametrize("field_path", sorted(UNSUPPORTED))
def test_a_field_without_effect_is_reported_by_its_path(field_path):
    group, _, name = field_path.rpartition(".")
    assert name in FIELDS[group].split()
    config = {name: "asked"}
    for key in reversed(group.split(".")):
        config = {key: config}
    assert [text.split()[0] for text in unsupported(config)] == [field_path]


def test_default_values_cause_no_warning():
    device = {"path": "/dev/null", "type": "c", "major": 1, "minor": 3}
    linux = {
        "rootfsPropagation": "rslave",
        "devices": [{**device, "fileMode": 0o666, "uid": 0, "gid": 0}],
        "resources": {"memory": {"swappiness": None, "limit": 1 << 30}},
    }
    assert list(unsupported({"linux": linux, "process": {"scheduler": None}})) == []
    linux["devices"][0]["uid"] = 1000
    assert "/dev/null keeps the uid" in next(unsupported({"linux": linux}))


def test_unsupported_mount_options_are_reported():
    bind = {"destination": "/a", "type": "bind", "options": ["rbind", "ro", "sync", "mode=755"]}
    memory = {"destination": "/b", "type": "tmpfs", "options": ["noatime", "sync", "mand"]}
    warnings = list(unsupported({"mounts": [bind, memory]}))
    assert [text.partition(" has no effect")[0] for text in warnings] == [
        "mounts: /a: mode=755",
        "mounts: /a: sync",
        "mounts: /b: mand",
    ]
