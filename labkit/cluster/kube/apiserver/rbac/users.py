"""The identity of an API client: a user name and its groups."""

from __future__ import annotations

from typing import Any, NamedTuple

MASTERS = "system:masters"
"""The superuser group, whose members bypass RBAC."""
_AUTHENTICATED = "system:authenticated"


class User(NamedTuple):
    """An API user: a person, a cluster component or a service account."""

    name: str
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: tuple[tuple[str, str], ...] = ()
    """Further attributes as (key, value). A key can occur several times."""

    @property
    def info(self) -> dict[str, Any]:
        """The user as the UserInfo of a review."""
        user_info: dict[str, Any] = {"username": self.name}
        if self.uid:
            user_info["uid"] = self.uid
        user_info["groups"] = list(self.groups)
        for key, value in self.extra:
            user_info.setdefault("extra", {}).setdefault(key, []).append(value)
        return user_info

    def authenticated(self) -> User:
        """Return this user as a member of `system:authenticated`."""
        return (
            self
            if _AUTHENTICATED in self.groups
            else self._replace(groups=(*self.groups, _AUTHENTICATED))
        )


ADMINISTRATOR = User("kubernetes-admin", (MASTERS, _AUTHENTICATED))
ANONYMOUS = User("system:anonymous", ("system:unauthenticated",))


def account_user(namespace: str, name: str, uid: str = "") -> User:
    """Return the user that a service account authenticates as."""
    groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}", _AUTHENTICATED)
    return User(f"system:serviceaccount:{namespace}:{name}", groups, uid)
