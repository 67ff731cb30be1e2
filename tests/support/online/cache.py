"""The directory in which the mock's keys, images and packages are kept between runs."""

import hashlib
import json
import os
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from labkit.base.dockerapi.digests import digest_of, hex_of
from labkit.base.files.stored_file import locked, replace_file
from labkit.daemon.http.certificates import Authority

APK_KEY_NAME = "mock.rsa.pub"


class Cache:
    """Blobs by digest, and the results of slow steps by their inputs."""

    def __init__(self, directory: Path):
        self.directory = directory
        (directory / "blobs").mkdir(parents=True, exist_ok=True)
        keys = self.memoize(["keys"], _create_keys)
        self.authority = Authority(keys["certificate"].encode(), keys["key"].encode())
        self.apk_key = serialization.load_pem_private_key(keys["apk"].encode(), None)

    def path(self, digest):
        return self.directory / "blobs" / hex_of(digest)

    def put(self, data):
        """Store bytes or a JSON value, and return their digest and size."""
        if not isinstance(data, bytes):
            data = json.dumps(data).encode()
        digest = digest_of(data)
        if not self.path(digest).exists():
            replace_file(self.path(digest), data)
        return {"digest": digest, "size": len(data)}

    def memoize(self, inputs, compute):
        """Return the JSON value of `compute()`, which runs once for the same inputs."""
        record = self.directory / f"{hashlib.sha256(repr(inputs).encode()).hexdigest()}.json"
        with locked(record):
            if not record.exists():
                # The stand-ins' builders keep Debian's packages in LABKIT_HOME.
                with mock.patch.dict(os.environ, LABKIT_HOME=str(self.directory / "home")):
                    replace_file(record, json.dumps(compute()))
            return json.loads(record.read_text())


def _create_keys():
    authority = Authority.create("mock internet", datetime.now(UTC))
    apk_key = rsa.generate_private_key(65537, 2048).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return {
        "certificate": authority.certificate.decode(),
        "key": authority.key.decode(),
        "apk": apk_key.decode(),
    }
