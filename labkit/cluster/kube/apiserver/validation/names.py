"""Format checks for names, labels and addresses, with kube-apiserver's messages."""

from __future__ import annotations

import re
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from typing import TypeAlias

FormatCheck: TypeAlias = Callable[[str], list[str]]
"""A function that returns the errors in a string, or an empty list if it is valid."""

_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"
_LABEL_1035 = "[a-z]([-a-z0-9]*[a-z0-9])?"
_QUALIFIED = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_VALUE = f"({_QUALIFIED})?"
_CONFIG_KEY = "[-._a-zA-Z0-9]+"
_SEARCH_LABEL = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"


def _regex(pattern: str) -> Callable[[str], bool]:
    compiled = re.compile(pattern)
    return lambda text: compiled.fullmatch(text) is not None


def _regex_error(rule: str, pattern: str, *examples: str) -> str:
    quoted = ",  or ".join(f"'{example}'" for example in examples)  # upstream's two spaces
    return f"{rule} (e.g. {quoted}, regex used for validation is '{pattern}')"


def _regex_check(rule: str, pattern: str, max_length: int, *examples: str) -> FormatCheck:
    is_match, message = _regex(pattern), _regex_error(rule, pattern, *examples)

    def check(text: str) -> list[str]:
        errors = (
            [f"must be no more than {max_length} characters"]
            if max_length and len(text) > max_length
            else []
        )
        if not is_match(text):
            errors.append(message)
        return errors

    return check


dns_label = _regex_check(
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and "
    "must start and end with an alphanumeric character",
    _LABEL,
    63,
    "my-name",
    "123-abc",
)
dns_subdomain = _regex_check(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or "
    "'.', and must start and end with an alphanumeric character",
    _SUBDOMAIN,
    253,
    "example.com",
)
dns_label_1035 = _regex_check(
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an "
    "alphabetic character, and end with an alphanumeric character",
    _LABEL_1035,
    63,
    "my-name",
    "abc-123",
)
label_value = _regex_check(
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or "
    "'.', and must start and end with an alphanumeric character",
    _VALUE,
    63,
    "MyValue",
    "my_value",
    "12345",
)
config_key = _regex_check(
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.'",
    _CONFIG_KEY,
    253,
    "key.name",
    "KEY_NAME",
    "key-name",
)
search_domain = _regex_check(
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' "
    "or '.', and must start and end with an alphanumeric character",
    rf"{_SEARCH_LABEL}(\.{_SEARCH_LABEL})*",
    253,
    "example.com",
)
http_header = _regex_check(
    "a valid HTTP header must consist of alphanumeric characters or '-'",
    "[-A-Za-z0-9]+",
    0,
    "X-Header-Name",
)
_name_part = _regex_check(
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end "
    "with an alphanumeric character",
    _QUALIFIED,
    63,
    "MyName",
    "my.name",
    "123-abc",
)


def env_name(text: str) -> list[str]:
    """Return the errors of the name of an environment variable."""
    if re.fullmatch("[ -<>-~]+", text):
        return []
    allowed = "printable ASCII characters other than '='"
    return [f"a valid environment variable name must consist only of {allowed}"]


def qualified(text: str) -> list[str]:
    """Return the errors of a qualified name, such as the label keys `app` and `example.com/app`."""
    prefix, slash, name = text.rpartition("/")
    if "/" in prefix:
        return [
            _regex_error(
                "a qualified name must consist of alphanumeric characters, '-', '_' or '.', and "
                "must start and end with an alphanumeric character",
                _QUALIFIED,
                "MyName",
                "my.name",
                "123-abc",
            )
            + " with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')"
        ]
    errors = []
    if slash:
        if prefix:
            errors += [f"prefix part {error}" for error in dns_subdomain(prefix)]
        else:
            errors.append("prefix part must be non-empty")
    if not name:
        errors.append("name part must be non-empty")
    return errors + _name_part(name)


def port_name(text: str) -> list[str]:
    """Return the errors of a port name, to which Services can refer."""
    errors = []
    if len(text) > 15:
        errors.append("must be no more than 15 characters")
    if re.fullmatch("[-a-z0-9]+", text) is None:
        errors.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if re.search("[a-z]", text) is None:
        errors.append("must contain at least one letter (a-z)")
    if "--" in text:
        errors.append("must not contain consecutive hyphens")
    if text[:1] == "-" or text[-1:] == "-":
        errors.append("must not begin or end with a hyphen")
    return errors


def path_segment(text: str) -> list[str]:
    """Return the errors of a name that only has to be a valid path segment, as role names do."""
    if text in (".", ".."):
        return [f"may not be '{text}'"]
    return [f"may not contain '{character}'" for character in "/%" if character in text]


def ip(text: str) -> list[str]:
    """Return the errors of an IP address."""
    try:
        ip_address(text.replace("%", " "))  # Python accepts a zone, Kubernetes does not
    except ValueError:
        return ["must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"]
    return []


def routable_ip(text: str) -> list[str]:
    """Return the errors of an address to or from which a Service forwards traffic."""
    if ip(text):
        return ["must be a valid IP address"]
    address = ip_address(text)
    if address.is_unspecified:
        return [f"may not be unspecified ({text})"]
    if address.is_loopback:
        return ["may not be in the loopback range (127.0.0.0/8, ::1/128)"]
    if address.is_link_local:
        return ["may not be in the link-local range (169.254.0.0/16, fe80::/10)"]
    if address in ip_network("224.0.0.0/24") or address in ip_network("ff02::/16"):
        return ["may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"]
    return []


def cidr(text: str) -> list[str]:
    """Return the errors of a network such as `10.0.0.0/8`."""
    address, _, prefix_length = text.partition("/")
    is_number = re.fullmatch("[0-9]{1,3}", prefix_length) is not None
    if ip(address) or not is_number or int(prefix_length) > ip_address(address).max_prefixlen:
        return ["must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"]
    return []


def relative_path(path: str) -> list[str]:
    """Check a path that must stay within a directory."""
    if path.startswith("/"):
        return ["must be a relative path"]
    if ".." in path.split("/"):
        return ["must not contain '..'"]
    return ["must not start with '..'"] if path.startswith("..") else []
