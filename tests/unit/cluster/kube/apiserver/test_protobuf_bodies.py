"""What clients from 1.32 on send instead of JSON."""

import struct

import pytest

from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import type_of_resource
from labkit.cluster.kube.apiserver.schema.protobuf import _field_numbers, decode_protobuf


def part(number, content):
    if isinstance(content, str):
        content = content.encode()
    assert len(content) < 128
    return bytes((number << 3 | 2, len(content))) + content


def test_an_approval_is_read_whole():
    condition = part(1, "Approved") + part(6, "True") + part(2, "KubectlApprove")
    request = part(1, part(1, "eve")) + part(3, part(1, condition))
    kind = part(1, "certificates.k8s.io/v1") + part(2, "CertificateSigningRequest")
    value = decode_protobuf(Catalog(), b"k8s\0" + part(1, kind) + part(2, request))
    assert value["metadata"] == {"name": "eve"}
    assert value["status"]["conditions"] == [
        {"type": "Approved", "status": "True", "reason": "KubectlApprove"}
    ]


def test_every_field_of_every_kind_has_its_number():
    numbers, observed, unknown = _field_numbers(), set(), set()

    def names(message):
        for name in numbers.get(message, {}).values():
            yield from names(name) if "." in name else (name,)

    def look(type_):
        if type_.kind == "struct" and type_.name not in observed:
            observed.add(type_.name)
            missing = type_.fields.keys() - {
                "apiVersion",
                "kind",
                "managedFields",
                *names(type_.name),
            }
            unknown.update(f"{type_.name}.{name}" for name in missing)
            for field in type_.fields.values():
                look(field.type)
        elif type_.of is not None:
            look(type_.of)

    for resource in Catalog():
        for version in (resource.version, *resource.served):
            look(type_of_resource(resource, version))
    assert len(observed) > 300
    assert not {name for name in unknown if not name.startswith("meta.v1.ManagedFieldsEntry")}


def test_lease_times_keep_their_microseconds():
    seconds, nanoseconds = bytes.fromhex("0880e2cfaa06"), bytes.fromhex("1080cab5ee01")
    lease = part(2, part(3, seconds) + part(4, seconds + nanoseconds))
    kind = part(1, "coordination.k8s.io/v1") + part(2, "Lease")
    assert decode_protobuf(Catalog(), b"k8s\0" + part(1, kind) + part(2, lease))["spec"] == {
        "acquireTime": "2023-11-14T22:13:20.000000Z",
        "renewTime": "2023-11-14T22:13:20.500000Z",
    }


def test_times_before_1970_and_out_of_range():
    def decode(seconds):
        groups = [seconds % 2**64 >> shift & 0x7F for shift in range(0, 70, 7)]
        time = bytes([8, *(group | 0x80 for group in groups[:-1]), groups[-1]])
        kind = part(1, "coordination.k8s.io/v1") + part(2, "Lease")
        body = b"k8s\0" + part(1, kind) + part(2, part(2, part(3, time)))
        return decode_protobuf(Catalog(), body)["spec"].get("acquireTime")

    assert decode(-62_135_596_800) is None
    assert decode(-62_135_596_799) == "0001-01-01T00:00:01.000000Z"
    with pytest.raises(StatusError):
        decode(2**62)


def test_the_schema_of_a_definition_keeps_its_unions_numbers_and_defaults():
    string = part(5, "string") + part(8, part(1, '""'))
    numbers = bytes([9 << 3 | 1]) + struct.pack("<d", 10)
    items = b"\xc2\x01" + part(1, part(1, string))[1:]
    additional = b"\xf2\x01" + part(1, b"\x08\x01")[1:]
    version = part(4, part(1, numbers + items + additional)) + part(5, part(1, ""))
    kind = part(1, "apiextensions.k8s.io/v1") + part(2, "CustomResourceDefinition")
    body = b"k8s\0" + part(1, kind) + part(2, part(2, part(7, version)))
    [decoded] = decode_protobuf(Catalog(), body)["spec"]["versions"]
    assert decoded["subresources"] == {"status": {}}
    assert decoded["schema"]["openAPIV3Schema"] == {
        "maximum": 10,
        "items": {"type": "string", "default": ""},
        "additionalProperties": True,
    }
