"""ServiceAccount tokens: JSON Web Tokens that the cluster signs.

PyJWT is imported with the first token, so that it does not delay the start of a cluster.
"""

from __future__ import annotations

import base64
import hashlib
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import orjson
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.users import User, account_user

AUDIENCE = "https://kubernetes.default.svc.cluster.local"
_KEY_SET_PATH = "/openid/v1/jwks"
_LEGACY_ISSUER = "kubernetes/serviceaccount"
_LEGACY_CLAIM = "kubernetes.io/serviceaccount/"
_ALGORITHM = "ES256"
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
        self._key_id = (
            base64.urlsafe_b64encode(hashlib.sha256(public_key).digest()).decode().rstrip("=")
        )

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
                "id_token_signing_alg_values_supported": [_ALGORITHM],
            }
        if path != _KEY_SET_PATH:
            return None
        from jwt.algorithms import ECAlgorithm

        key = ECAlgorithm.to_jwk(self._key.public_key(), as_dict=True)
        return {"keys": [{"use": "sig", "kid": self._key_id, "alg": _ALGORITHM, **key}]}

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
        import jwt

        key = jwt.Key.load(self._key, _ALGORITHM)
        return jwt.encode(dict(claims), key, headers={"kid": self._key_id})

    def read(self, token: str) -> User | None:
        """Return the user of a token that is valid for this API server, or None."""
        return self.review(token, (AUDIENCE,))[0]

    def review(self, token: str, audiences: Sequence[str]) -> tuple[User | None, list[str]]:
        """Return the user of a token, and those of `audiences` for which it was issued.

        There is no user if the token is not ours, has expired, is for other audiences, or its
        account or pod is gone.
        """
        import jwt

        public_key = jwt.Key.load(self._key.public_key(), _ALGORITHM)
        try:
            # Only the signature is verified here: PyJWT would compare times with its own clock.
            claims = orjson.loads(jwt.api_jws.decode(token, public_key))
            if claims["iss"] == _LEGACY_ISSUER:
                user = self._user_of_secret(token, claims) if AUDIENCE in audiences else None
                return user, [AUDIENCE] if user else []
            private_claims = claims["kubernetes.io"]
            namespace, account = private_claims["namespace"], private_claims["serviceaccount"]
        except (jwt.PyJWTError, ValueError, KeyError, TypeError):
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
