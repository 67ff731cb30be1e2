"""Completion in Dockerfiles, and the errors of the builder's parser."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labkit.host.image.builder.dockerfile.lexer import DockerfileError
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.jupyter.editing.results import Completions, Problem, Suggestion, matching

INSTRUCTIONS = {
    "FROM": "FROM IMAGE [AS NAME]\nBegins a stage, with the files of an image.",
    "RUN": "RUN COMMAND\nRuns a command during the build, and keeps its changes as a layer.",
    "COPY": "COPY SOURCE DESTINATION\nCopies files from the build context or another stage.",
    "CMD": 'CMD ["program", "argument"]\nSets the default command of a container.',
    "WORKDIR": "WORKDIR PATH\nSets the directory for later instructions and for containers.",
    "ENV": "ENV NAME=VALUE\nSets a variable for later instructions and for containers.",
    "ENTRYPOINT": 'ENTRYPOINT ["program"]\nSets the program to which the command is passed.',
    "EXPOSE": "EXPOSE PORT\nDocuments a port, without publishing it.",
    "ARG": "ARG NAME[=DEFAULT]\nDeclares a variable for the build only, which --build-arg sets.",
    "ADD": "ADD SOURCE DESTINATION\nLike COPY, but also downloads URLs and unpacks archives.",
    "USER": "USER NAME[:GROUP]\nSets the user for later instructions and for containers.",
    "HEALTHCHECK": "HEALTHCHECK CMD COMMAND\nSets the command that tests a running container.",
    "LABEL": "LABEL KEY=VALUE\nAdds metadata to the image.",
    "VOLUME": "VOLUME PATH\nGives each container an anonymous volume at this path.",
    "SHELL": 'SHELL ["program", "-c"]\nSets the shell for instructions in shell form.',
    "STOPSIGNAL": "STOPSIGNAL SIGNAL\nSets the signal that docker stop sends first.",
    "ONBUILD": "ONBUILD INSTRUCTION\nRuns an instruction in builds that start from this image.",
}
_FILE_FLAGS = {
    "--chown=": "The owner of the copies, as USER:GROUP.",
    "--chmod=": "The permissions of the copies, such as 755.",
    "--exclude=": "A pattern of files to leave out.",
    "--link": "Makes the layer independent of earlier ones.",
}
FLAGS = {
    "FROM": {"--platform=": "The image's system and architecture, such as linux/amd64."},
    "COPY": {
        "--from=": "The stage or image to copy from, in place of the build context.",
        "--parents": "Keeps the sources' parent directories.",
        **_FILE_FLAGS,
    },
    "ADD": {"--checksum=": "The digest that a download must have.", **_FILE_FLAGS},
    "RUN": {
        "--mount=type=cache,target=": "A directory that is kept between builds, outside the image.",
        "--mount=type=secret,id=": "A file in /run/secrets that no layer keeps.",
        "--mount=type=bind,target=": "The build context, without copying it.",
        "--network=none": "Runs the command without a network.",
    },
    "HEALTHCHECK": {
        "--interval=": "The time between two checks, such as 30s.",
        "--timeout=": "The time after which a check counts as failed.",
        "--start-period=": "The time after the start in which failures do not count.",
        "--start-interval=": "The time between two checks during the start period.",
        "--retries=": "How many failures in a row make the container unhealthy.",
    },
}
_STAGE = re.compile(r"^FROM .* AS +(\S+)", re.IGNORECASE | re.MULTILINE)


def complete(before: str) -> Completions:
    """Return the instructions, flags or stages that may follow `before`."""
    above, _, line = before.replace("\\\n", " ").rpartition("\n")
    *words, prefix = re.split(r"\s+", line.lstrip())
    if not words:
        return matching(
            prefix, (Suggestion(f"{name} ", "keyword", text) for name, text in INSTRUCTIONS.items())
        )
    if not all(word.startswith("--") for word in words[1:]):
        return Completions(prefix)
    instruction = words[0].upper()
    stages = [Suggestion(name, "stage", "A stage of this file.") for name in _STAGE.findall(above)]
    if prefix.startswith("--from="):
        return matching(prefix.removeprefix("--from="), stages)
    if prefix.startswith("-"):
        flags = FLAGS.get(instruction, {})
        return matching(prefix, (Suggestion(flag, "flag", text) for flag, text in flags.items()))
    return matching(prefix, stages if instruction == "FROM" else ())


def problems(text: str) -> Iterator[Problem]:
    """Yield the first error, if there is one."""
    try:
        parse(text)
    except DockerfileError as error:
        yield Problem(error.line, error.reason, error.hint or "")
