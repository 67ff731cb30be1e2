"""ServiceAccount tokens: JSON Web Tokens that the cluster signs."""

from __future__ import annotations

import base64
import binascii
import hashlib
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import orjson
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import (
    decode_dss_signature,
    encode_dss_signature,
)

from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.users import User, account_user

AUDIENCE = "https://kubernetes.default.svc.cluster.local"
_KEY_SET_PATH = "/openid/v1/jwks"
_LEGACY_ISSUER = "kubernetes/serviceaccount"
_LEGACY_CLAIM = "kubernetes.io/serviceaccount/"
# The bytes of a P-256 coordinate, and of each half of a signature.
_SIZE = 32
# The bounds of a TokenRequest's expirationSeconds in kube-apiserver.
_LIFETIME_MIN_S = 600
_LIFETIME_MAX_S = 1 << 32


class Tokens:
    """The issuer and verifier of tokens, using the key of the cluster's CA."""

    def __init__(self, key: bytes, view: View, clock: Callable[[], float]) -> None:
        private_key = serialization.load_pem_private_key(key, None)
        assert isinstance(private_key, ec.EllipticCurvePrivateKey)
        self._key = private_key
        self._view = view
        self._clock = clock
        public_key = private_key.public_key().public_bytes(
            serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        )
        self._key_id = _base64url_encode(hashlib.sha256(public_key).digest())

    def issuer_document(self, path: str) -> dict[str, Any] | None:
        """Return the OpenID discovery document or key set at this path, or None.

        With them, a service outside the cluster can verify a token.
        """
        if path == "/.well-known/openid-configuration":
            return {
                "issuer": AUDIENCE,
                "jwks_uri": AUDIENCE + _KEY_SET_PATH,
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["ES256"],
            }
        if path != _KEY_SET_PATH:
            return None
        point = self._key.public_key().public_numbers()
        x, y = (_base64url_encode(number.to_bytes(_SIZE, "big")) for number in (point.x, point.y))
        key = {"use": "sig", "kty": "EC", "kid": self._key_id, "crv": "P-256", "alg": "ES256"}
        return {"keys": [{**key, "x": x, "y": y}]}

    def issue(
        self,
        account: Mapping[str, Any],
        # What Kubernetes requests for a pod's default token (WarnOnlyBoundTokenExpirationSeconds).
        seconds: int = 3607,
        pod: Mapping[str, Any] | None = None,
        audiences: tuple[str, ...] = (AUDIENCE,),
    ) -> tuple[str, float]:
        """Return a ServiceAccount token and its expiry. A token bound to a pod expires with it."""
        metadata, now = account["metadata"], int(self._clock())
        expires_at = now + min(max(seconds, _LIFETIME_MIN_S), _LIFETIME_MAX_S)
        private_claims: dict[str, Any] = {
            "namespace": metadata["namespace"],
            "serviceaccount": {"name": metadata["name"], "uid": metadata["uid"]},
        }
        if pod is not None:
            private_claims["pod"] = {"name": pod["metadata"]["name"], "uid": pod["metadata"]["uid"]}
            if node := self._view.value(f"nodes/{pod['spec'].get('nodeName')}"):
                private_claims["node"] = {name: node["metadata"][name] for name in ("name", "uid")}
        claims = {
            "aud": list(audiences),
            "exp": expires_at,
            "iat": now,
            "iss": AUDIENCE,
            "jti": str(uuid.uuid4()),
            "kubernetes.io": private_claims,
            "nbf": now,
            "sub": f"system:serviceaccount:{metadata['namespace']}:{metadata['name']}",
        }
        return self._sign(claims), expires_at

    def issue_for_secret(self, account: Mapping[str, Any], secret_name: str) -> str:
        """Return a token without an expiry, which is valid for as long as that Secret holds it."""
        metadata = account["metadata"]
        return self._sign(
            {
                "iss": _LEGACY_ISSUER,
                f"{_LEGACY_CLAIM}namespace": metadata["namespace"],
                f"{_LEGACY_CLAIM}secret.name": secret_name,
                f"{_LEGACY_CLAIM}service-account.name": metadata["name"],
                f"{_LEGACY_CLAIM}service-account.uid": metadata["uid"],
                "sub": f"system:serviceaccount:{metadata['namespace']}:{metadata['name']}",
            }
        )

    def _sign(self, claims: Mapping[str, Any]) -> str:
        text = (
            _base64url_encode(orjson.dumps({"alg": "ES256", "kid": self._key_id, "typ": "JWT"}))
            + "."
            + _base64url_encode(orjson.dumps(claims))
        )
        # ES256 signatures are r and s at a fixed width, not DER (RFC 7518, 3.4).
        r, s = decode_dss_signature(self._key.sign(text.encode(), ec.ECDSA(hashes.SHA256())))
        signature = r.to_bytes(_SIZE, "big") + s.to_bytes(_SIZE, "big")
        return f"{text}.{_base64url_encode(signature)}"

    def read(self, token: str) -> User | None:
        """Return the user of a token that is valid for this API server, or None."""
        return self.review(token, (AUDIENCE,))[0]

    def review(self, token: str, audiences: Sequence[str]) -> tuple[User | None, list[str]]:
        """Return the user of a token, and those of `audiences` for which it was issued.

        There is no user if the token is not ours, has expired, is for other audiences, or its
        account or pod is gone.
        """
        text, _, signature = token.rpartition(".")
        try:
            raw = _base64url_decode(signature)
            der_signature = encode_dss_signature(
                int.from_bytes(raw[:_SIZE], "big"), int.from_bytes(raw[_SIZE:], "big")
            )
            self._key.public_key().verify(der_signature, text.encode(), ec.ECDSA(hashes.SHA256()))
            claims = orjson.loads(_base64url_decode(text.partition(".")[2]))
            if claims["iss"] == _LEGACY_ISSUER:
                user = self._user_of_secret(token, claims) if AUDIENCE in audiences else None
                return user, [AUDIENCE] if user else []
            private_claims = claims["kubernetes.io"]
            namespace, account = private_claims["namespace"], private_claims["serviceaccount"]
        except (InvalidSignature, ValueError, KeyError, TypeError, binascii.Error):
            return None, []
        matching = [audience for audience in audiences if audience in claims["aud"]]
        # kube-apiserver also allows a minute of clock skew (go-jose's DefaultLeeway).
        if not matching or not claims["nbf"] - 60 <= self._clock() < claims["exp"]:
            return None, []
        if not self._exists(f"serviceaccounts/{namespace}/{account['name']}", account["uid"]):
            return None, []
        pod = private_claims.get("pod")
        if pod and not self._exists(f"pods/{namespace}/{pod['name']}", pod["uid"]):
            return None, []
        extra = [("credential-id", f"JTI={claims['jti']}")] if "jti" in claims else []
        for kind in ("node", "pod"):
            extra += [(f"{kind}-{key}", text) for key, text in private_claims.get(kind, {}).items()]
        user = account_user(namespace, account["name"], account["uid"])
        prefixed = tuple((f"authentication.kubernetes.io/{key}", text) for key, text in extra)
        return user._replace(extra=prefixed), matching

    def _user_of_secret(self, token: str, claims: Mapping[str, Any]) -> User | None:
        namespace, secret_name, name, uid = (
            claims[_LEGACY_CLAIM + claim]
            for claim in ("namespace", "secret.name", "service-account.name", "service-account.uid")
        )
        secret = self._view.value(f"secrets/{namespace}/{secret_name}") or {"metadata": {}}
        stored = base64.b64decode((secret.get("data") or {}).get("token") or "")
        if stored != token.encode() or "deletionTimestamp" in secret["metadata"]:
            return None
        has_account = self._exists(f"serviceaccounts/{namespace}/{name}", uid)
        return account_user(namespace, name, uid) if has_account else None

    def _exists(self, key: str, uid: str) -> bool:
        obj = self._view.value(key)
        # A new object of the same name must not revive the tokens of a deleted one.
        return obj is not None and obj["metadata"]["uid"] == uid


def _base64url_encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def _base64url_decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
