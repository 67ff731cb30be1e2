# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Hints for Docker's error messages.

A table maps messages of Docker's client and daemon to advice. The message itself is never changed,
so that students can recognize it and search for it. A message belongs here only if it has one
cause; the other rules tell the causes of the others apart.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

from labkit.client.diagnosis.patterns import closest, filled

# `{0}` and `{1}` are the pattern's groups; `{near}` is the closest existing name.
ADVICE: tuple[tuple[str, str, str], ...] = (
    # pattern, advice, kind of names to compare group 0 with ("" for none)
    (
        r"No such container: (\S+)",
        "`%docker ps -a` lists every container, the stopped ones too{near}",
        "containers",
    ),
    (
        r"multiple IDs found with provided prefix: (\S+)",
        ("more than one id begins with {0}: give more of it, or the name (`%docker ps -a` shows both)"),
        "",
    ),
    (r"No such object: (\S+)", ("`%docker ps -a` and `%docker images` list what there is{near}"), "all"),
    (r"No such image: (\S+)", "`%docker images` lists the images that are here{near}", "images"),
    (
        r"pull access denied for (\S+?)[,:]",
        "{0} is not on this engine, and the registry has no public image of that name: correct it, build it, or log in{near}",
        "catalog",
    ),
    (
        r"cannot pull (\S+?)[,:]",
        "this engine has no image named {0}, and could not fetch it: an image of yours must be built, and a public one needs a network and its registry{near}",
        "catalog",
    ),
    (r"manifest for (\S+)@sha256:\w+ not found", "the repository {0} has no image with that digest: it may have been moved or deleted", ""),
    (r"manifest for \S+:(\S+) not found", "the image has no tag “{0}”: correct it, or leave it out for `latest`", ""),
    (r"requested access to the resource is denied|push access denied", "a push needs `%docker login`, and a name under your account: `%docker tag IMAGE USER/IMAGE`", ""),
    (r"does not exist locally with the tag: (\S+)|tag does not exist: (\S+)", "give an image that name first, with its tag: `%docker tag IMAGE {0}`", ""),
    (r'create (\$\{?pwd\}?|%cd%)\S*: .*invalid characters', '{0} is Windows’ spelling of the current directory: write `"$PWD"`', ""),
    (r'create (\w\S*/\S*): .*invalid characters for a local volume', "a directory begins with / or ./, or it is taken for a volume’s name: write `./{0}`", ""),
    (r"bind source path does not exist: (.+)", "`--mount` does not create its source: correct the path, or create {0}", ""),
    (r'error mounting "(.+?)" to rootfs at "(.+?)".*directory onto a file', "one of {0} and {1} is a directory, and the other a file. `-v` creates a missing source as an empty directory", ""),
    (r"working directory '(\S+)' is invalid", "it is a path in the container, from the root: `-w /{0}`", ""),
    (r"cannot specify both --restart and --rm", "`--rm` removes a container that exits, and `--restart` starts it again: choose one", ""),
    (r"network with name (\S+) already exists", "use it as it is, or remove it first: `%docker network rm {0}`", ""),
    (r"endpoint with name (\S+) already exists in network", "{0} is connected to that network already", ""),
    (r"is a pre-defined network", "bridge, host and none belong to the engine; you manage only networks of your own", ""),
    (r"Could not find the file (.+) in container (\S+)", "`cp` reads paths from the container’s root, without wildcards, and creates no parent: `%docker exec {1} ls /`", ""),
    (r"invalid env file.*contains whitespaces", "each line of an env file is `NAME=VALUE`, without `export` or spaces around the `=`", ""),
    (r"for \"--mount\" flag: invalid field", "`--mount` takes keys, `type=volume,src=NAME,dst=/path`; the form with a colon belongs to `-v`", ""),
    (r"invalid mode: (\S+)", "the third field of `-v` is a mode, such as `ro`: write `-v SOURCE:/target:ro`", ""),
    (r"invalid IP address: localhost", "`-p` takes an address, not a name: `-p 127.0.0.1:8080:80`", ""),
    (r"no command specified", "the image has no CMD: name a program after the image, or add CMD to its Dockerfile", ""),
    (r"(COPY|ADD) requires at least two", "{0} needs a source and a destination: `{0} FILE .`", ""),
    (r"FROM requires either one or three", "write `FROM IMAGE:TAG` or `FROM IMAGE:TAG AS NAME`, and comments on lines of their own", ""),
    (r"can't find = in", 'a value with spaces needs quotes: `NAME="two words"`', ""),
    (r'unable to prepare context: path "(.+)" not found', "the last argument is the directory to build from, and there is no {0}: `%docker build -t NAME .`", ""),
    (
        r'container name "/?(\S+?)" is already in use',
        "choose another --name, or remove the old container, and with it its files outside volumes: `%docker rm -f {0}`",
        "",
    ),
    (
        r"invalid hostPort: (\S+)|invalid containerPort: (\S+)",
        "a port is a number from 1 to 65535, and a colon joins two: -p 8080:80 is port 8080 here and 80 inside",
        "",
    ),
    (
        r"Bind for \S+?:(\d+) failed: port is already allocated",
        ("`%docker ps --filter publish={0}` shows who holds port {0}; stop that container, or choose another number before the colon of `-p`"),
        "",
    ),
    (
        r"failed to bind host port for \S+?:(\d+):\S+ address already in use",
        "a program of this machine, no container, holds port {0}; choose another number before the colon of `-p`",
        "",
    ),
    (r"network (\S+) not found", "`%docker network ls` lists the networks, and `%docker network create {0}` creates this one{near}", "networks"),
    (
        r"network (\S+) has active endpoints",
        "containers are on it: `%docker network disconnect {0} CONTAINER`, or remove them first",
        "",
    ),
    (r"Pool overlaps with other one", ("another network has these addresses: omit --subnet to get a free range"), ""),
    (r"no available IPv4 addresses", ("every address of this network is taken: make one with a larger --subnet"), ""),
    (
        r"user specified IP address is supported on user defined",
        ("make a network first: `%docker network create --subnet 172.30.0.0/24 mine`, then `--network mine --ip …`"),
        "",
    ),
    (r"invalid size: '[^',]*,([\w-]+=[^',]*)", "a comma does not separate these options: repeat the flag for {0}", ""),
    (r"invalid size: '([^']*)'", "a size is a number with b, k, m or g, such as 64m", ""),
    (r"Minimum memory limit allowed is (\S+)", ("a plain number counts bytes; write --memory 64m"), ""),
    (r"[Rr]ange of CPUs is from", "--cpus counts whole CPUs; 0.5 is half of one", ""),
    (
        r'cannot remove container "/?(\S+?)": container is running',
        "stop it first (`%docker stop {0}`), or do both at once: `%docker rm -f {0}`",
        "",
    ),
    (
        r"remove (\S+): volume is in use",
        "`%docker ps -a --filter volume={0}` shows who has it; remove that container first",
        "",
    ),
    ((r"[Cc]ontainer ([0-9a-f]{12}|\S+)\S* "
    r"is not running"), "start it first: `%docker start {0}`", ""),
    (r"[Cc]ontainer (\S+) is paused", "unpause it first: `%docker unpause {0}`", ""),
    (r"referenced in multiple repositories", "this ID has several names: remove it by name, or all of them with `-f`", ""),
    (r"conflict: unable to (?:delete|remove).* container", ("a container still uses it: `%docker ps -a`, then `%docker rm`"), ""),
    (
        r"Memory limit should be smaller than already set memoryswap",
        "give both, the second being memory and swap together: --memory 64m --memory-swap 128m",
        "",
    ),
    (
        r"unknown instruction: (\S+)",
        ("each line of a Dockerfile begins with an instruction; if {0} belongs to the line above, end that one with a \\"),
        "",
    ),
    (r"Invalid container name", ("a container’s name has two characters or more: letters, digits, and after the first also _ . -"), ""),
    (r"volume name is too short", ("a volume’s name has two letters or more (one letter looks like a Windows drive)"), ""),
    (
        (r"^npm (?:ERR!|error) (?:code "
        r"(?:ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ETIMEDOUT|ENETUNREACH)|network )"),
        ("npm does not reach its index from here: a container on `--network none`, on an internal network or with an .npmrc of its own has no way to the lab’s"),
        "",
    ),
    (r"invalid signal: (\S+)", ("`%host kill -l` lists the signals; stop and kill take a name or a number"), ""),
    (r"get (\S+): no such volume", "`%docker volume ls` lists the volumes", ""),
    (r"No public port '\S+' published", "only `docker run -p` publishes a port, when the container is created", ""),
    (
        r"^(?:chown: .*Invalid argument|nginx: .*(?:chown|set[gu]id)\(.*Invalid argument)",
        "the lab has no such user ID; without root it may have only one, and `labkit doctor` shows how to get a range",
        "",
    ),
    (r"no basic auth credentials", "this registry requires a login: `%docker login HOST:PORT`", ""),
    (r"[Cc]annot connect to the Docker daemon", ("`%lab status` starts the lab again, `%lab doctor` says what is wrong"), ""),
    (r"no space left on device", ("`%docker system df` shows what uses the space, `%docker image prune` and `%docker builder prune` free some"), ""),
)  # fmt: skip

_COMPILED = [(re.compile(pattern, re.MULTILINE), text, kind) for pattern, text, kind in ADVICE]
_DOCKERS_WORDS = re.compile(
    r"^(?:docker: |Error|ERROR: |denied: |An image |tag does |OCI runtime|unknown |invalid |template |failed to parse|cannot |Cannot "
    r"|no basic auth |npm (?:ERR!|error) "
    r"|(?:chown|nginx): .*Invalid argument)",
    re.MULTILINE,
)


def advise(text: str, names: Callable[[str], Iterable[str]] = lambda _: ()) -> str | None:
    """Return advice for a Docker error in `text`, or None. The container's own output is ignored.

    `names(kind)` returns the existing names of that kind.
    """
    if not _DOCKERS_WORDS.search(text):
        return None
    for pattern, advice, kind in _COMPILED:
        match = pattern.search(text)
        if match is None:
            continue
        groups = [group for group in match.groups() if group is not None]
        near = _nearest(groups[0], names(kind)) if kind and groups else ""
        return filled(advice, near, groups)
    return None


def _nearest(name: str, names: Iterable[str]) -> str:
    # A shared tag does not make two names alike.
    similar = closest(name.partition(":")[0], sorted(other.partition(":")[0] for other in names))
    return f" (did you mean {similar}?)" if similar else ""
