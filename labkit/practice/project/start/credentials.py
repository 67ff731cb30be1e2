"""The passwords, keys and user names in a recording, and the placeholders that stand for them.

An account that the user has created is created anew by each run, as `{{user}}` with `{{password}}`.
A secret that the application knew beforehand becomes a variable, `{{env.NAME}}`.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from labkit.practice.project.start.fields import Field
from labkit.practice.project.start.recording import Recorded
from labkit.practice.project.start.sources import source_of

_STEMS = r"pass(?!enger|port|age|ed\b|ing|ive)|pwd|(?<![a-z])p[sw]w?(?![a-z])|senha|contrase|kennw"
_PASSWORD_NAME = re.compile(rf"(?i){_STEMS}|clave|mdp|parol|haslo|(?<![a-z])pin(?![a-z])")
_KEY_NAME = re.compile(r"(?i)secret|token|api.?key|access.?key|authorization|credential|signature")
_PLAIN_HEADER = re.compile(r"(?i)accept|host|x-requested-with|hx-.*|turbo-.*|x-inertia.*|.*version")
_EMBEDDED = re.compile(rf"""(?i)(?:{_STEMS})\w*(?:["']?\s*[:=]\s*"([^"]+)"|>([^<]+)<)""")
"""A password inside another value, as in GraphQL's `login(password: "…")` or in XML."""
_PASSWORD_INPUT = re.compile(r"""(?i)<input\b[^<>]*\stype ?= ?["']?password\b[^<>]*""")
_INPUT_NAME = re.compile(r"""\sname ?= ?["']?([^"'\s]+)""")
_LOGIN_PATH = re.compile(r"(?i)(log|sign)[-_]?(in|on)|session|token|authenticate")
_USER_NAME = re.compile(
    r"(?i)(.*[\[._-])?(user|login|nick|account|usuario)(.?name|.?id)?\]?|u?name"
)
EMAIL = re.compile(r"[\w.+-]{1,64}@[\w-]+(\.[\w-]+)*")
_DISTINCTIVE_LENGTH = 4


class Credentials:
    """The secrets of some exchanges. `variables` has the value of each `{{env.NAME}}`."""

    def __init__(
        self,
        recording: Sequence[Recorded],
        word: str,
        dotenv: Mapping[str, str],
        *,
        is_flipped: bool = False,
    ) -> None:
        """A path such as /login suggests an existing account. `is_flipped` assumes otherwise."""
        self._recording, self._word, self._dotenv = recording, word, dotenv
        self._password_inputs = {
            name
            for exchange in recording
            for element in _PASSWORD_INPUT.findall(exchange.text)
            for name in _INPUT_NAME.findall(element)
        }
        self._secrets: dict[str, list[Recorded]] = {}
        """Each secret, with the requests that have it."""
        self._keys: dict[str, str] = {}
        """Those that are no passwords, each with the name of its field."""
        self._secret_fields: set[Field] = set()
        for index, exchange in enumerate(recording):
            self._collect(exchange, recording[:index])
        self._generated = {
            secret
            for secret, exchanges in self._secrets.items()
            if secret not in self._keys and self._is_new(exchanges) != is_flipped
        }
        self._names: dict[str, str] = {}
        for exchange in recording:
            if exchange.has_succeeded and self.creates_account(exchange):
                self._collect_names(exchange)
        self.variables: dict[str, str] = {}

    def _collect(self, exchange: Recorded, earlier: Sequence[Recorded]) -> None:
        fields = [field for field in exchange.fields if field.value and field.place != "path"]
        passwords = [field for field in fields if self._is_password(field)]
        embedded = [a or b for field in fields for a, b in _EMBEDDED.findall(field.value)]
        if not (passwords or embedded) and self._logs_in(exchange, earlier):
            # No name gives the password away, so every text that was typed may be it.
            typed = [f for f in fields if f.place != "header" and not source_of(f, earlier)]
            passwords = [f for f in typed if not _is_user_name(f) and self._word not in f.value]
        keys = [field for field in fields if _is_key(field) and self._word not in field.value]
        keys = [field for field in keys if not source_of(field, earlier)]
        self._keys |= {field.value: field.name for field in keys if field not in passwords}
        self._secret_fields |= {*passwords, *keys}
        for secret in {*embedded, *(field.value for field in (*passwords, *keys))}:
            self._secrets.setdefault(secret, []).append(exchange)

    def _is_password(self, field: Field) -> bool:
        return field.name in self._password_inputs or bool(_PASSWORD_NAME.search(field.name))

    def _logs_in(self, exchange: Recorded, earlier: Sequence[Recorded]) -> bool:
        """Return whether a request looks like a login, or gets what later ones are known by."""
        if not exchange.request.changes_data:
            return False
        known_cookies = {name for item in earlier for name in item.cookie_names}
        new_cookies = set(exchange.cookie_names) - known_cookies
        is_json = "json" in exchange.header("content-type")  # after a form, a cookie has a message
        is_named = _LOGIN_PATH.search(exchange.request.path.partition("?")[0])
        if (is_named or (new_cookies and is_json)) and not exchange.sends(self._word):
            return True
        later = self._recording[len(earlier) + 1 :]
        tokens = {field.value for item in later for field in item.fields if _is_key(field)}
        return any(
            token in exchange.text and not exchange.sends(token) for token in tokens if token
        )

    @staticmethod
    def _is_new(exchanges: Sequence[Recorded]) -> bool:
        paths = {item.request.path.partition("?")[0] for item in exchanges if item.has_succeeded}
        return not all(map(_LOGIN_PATH.search, paths))

    def _collect_names(self, exchange: Recorded) -> None:
        for field in exchange.fields:
            if _is_user_name(field):
                name = "{{user}}@example.com" if EMAIL.fullmatch(field.value) else "{{user}}"
                self._names.setdefault(field.value, name)

    @property
    def has_passwords(self) -> bool:
        return bool(self._secrets.keys() - self._keys.keys())

    def has_password(self, exchange: Recorded) -> bool:
        return any(
            exchange in exchanges and secret not in self._keys
            for secret, exchanges in self._secrets.items()
        )

    def creates_account(self, exchange: Recorded) -> bool:
        """Return whether a request has a password that each run generates."""
        return any(exchange in self._secrets[secret] for secret in self._generated)

    def is_login(self, exchange: Recorded) -> bool:
        """Return whether a request has a password that is not being chosen in it."""
        is_named = _LOGIN_PATH.search(exchange.request.path.partition("?")[0])
        return self.has_password(exchange) and bool(is_named or not self.creates_account(exchange))

    def placeholder_for(self, field: Field) -> str:
        """Return what stands for a field that is a secret or the user's name, or else ""."""
        if field in self._secret_fields:
            return self._placeholder(field.value)
        is_distinctive = len(field.value) >= _DISTINCTIVE_LENGTH and field.place != "header"
        if field.value in self._names and (_is_user_name(field) or is_distinctive):
            is_applications_own = not _is_user_name(field) and self._is_public(field.value)
            return "" if is_applications_own else self._names[field.value]
        return ""

    def conceal(self, field: Field) -> str:
        """Return a field's value with a placeholder for each secret that it repeats."""
        embedded = {a or b for a, b in _EMBEDDED.findall(field.value)}
        secrets = [
            secret
            for secret in sorted(self._secrets, key=len, reverse=True)
            if secret in field.value and (secret in embedded or self._is_repeated(secret, field))
        ]
        if not secrets:
            return field.value
        pattern = "|".join(map(re.escape, secrets))
        return re.sub(pattern, lambda match: self._placeholder(match[0]), field.value)

    def _is_repeated(self, secret: str, field: Field) -> bool:
        """Tell a secret from a chance likeness: the password `admin` is also in /admin/login."""
        if len(secret) < _DISTINCTIVE_LENGTH:
            return secret == field.value and "confirm" in field.name.lower()
        is_plain_word = secret.isalpha() and (field.place == "path" or _is_user_name(field))
        return not (is_plain_word or (secret.isalpha() and self._is_public(secret)))

    def _is_public(self, text: str) -> bool:
        """Return whether the application has shown a text before it was typed."""
        for exchange in self._recording:
            if any(field.value == text and field.place != "path" for field in exchange.fields):
                return False
            if text in exchange.text:
                return True
        return False

    def _placeholder(self, secret: str) -> str:
        if secret in self._generated:
            return "{{password}}"
        known = {**self._dotenv, **self.variables}
        name = next((name for name, value in known.items() if value == secret), "")
        if not re.fullmatch(r"\w+", name):
            subject = re.sub(r"[^A-Z0-9]+", "_", self._keys.get(secret, "password").upper())
            stem = f"LOGIN_{subject.strip('_')}"
            names = (f"{stem}_{n}" if n > 1 else stem for n in range(1, len(known) + 2))
            name = next(name for name in names if name not in known)
        self.variables[name] = secret
        return f"{{{{env.{name}}}}}"


def _is_key(field: Field) -> bool:
    if field.place == "header":  # any header of the application's own may be one
        is_long = len(field.value) >= 2 * _DISTINCTIVE_LENGTH
        is_unknown = is_long and not _PLAIN_HEADER.fullmatch(field.name)
        return is_unknown or bool(re.search(r"(?i)key|auth|token|secret", field.name))
    return field.place != "path" and bool(_KEY_NAME.search(field.name))


def _is_user_name(field: Field) -> bool:
    is_named = _USER_NAME.fullmatch(field.name) or EMAIL.fullmatch(field.value)
    return field.place in ("body", "parameter") and bool(field.value and is_named)
