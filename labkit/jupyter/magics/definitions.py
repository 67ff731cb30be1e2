"""The magics, with the text that `%NAME?` and the reference show for each."""

from __future__ import annotations

import re
from typing import NamedTuple

# Each line has a magic's usage and purpose. The indented lines below it are an example.
_TEXT = """
%docker COMMAND …: Docker's command line, on the lab
    %docker run -d --name web -p 8080:80 nginx
    rows = %docker ps
%compose COMMAND …: Docker Compose's command line, on the lab
    %compose up -d
    %compose logs web
%kubectl COMMAND …: kubectl's command line, on the lab's cluster
    %kubectl apply -f web.yaml
    pods = %kubectl get pods
%host [--node NAME] COMMAND …: a command on the lab host, or on a node
    %host ip address
    %host --node worker-1 ip route
%box COMMAND …: one step of a container that you build by hand
    %box new mine
    %box unshare uts
    %box run hostname
%lab COMMAND …: the lab itself, its views and its jobs
    %lab status
    %lab view
%swarm COMMAND …: Docker's command line, on a swarm's manager; also up, status, down
    %swarm up --managers 1 --workers 2
    %swarm node ls
%explain [NAME or URL], or docker run …: find a fault, or draw a container's start
    %explain web db:5432
    %explain docker run --rm busybox true
%check [--add] [--level N] [--stage N] [EXERCISE]: is the task, exercise or drill solved?
    %check
    report = %check 07
%hint [--level N] [--stage N] [EXERCISE] [CHECK]: the next hint, one at a time
    %hint
    %hint --stage 2
%handin [--transcript yes] [EXERCISE]: pack your work into one file, and show the mark that it gets
    %handin
%rehearse [NOTEBOOK]: grade the saved notebook as your instructor will
    %rehearse
%docker-compose COMMAND …: the same as `%compose`
    %docker-compose up -d
%docker-machine COMMAND …: the equivalent command of `%lab nodes`
    %docker-machine ls
%minikube COMMAND …: the equivalent command of `%lab kube`
    %minikube start
%%docker COMMAND …: the cell's body is the command's stdin
    %%docker build -t hello -
    FROM busybox
%%compose COMMAND …: the cell's body is the compose file
    %%compose up -d
    services: {web: {image: nginx}}
%%kubectl COMMAND -f -: the cell's body is the manifest
    %%kubectl apply -f -
    apiVersion: v1
    kind: Namespace
    metadata: {name: shop}
%%swarm COMMAND …: the cell's body is the command's stdin, such as a stack file
    %%swarm stack deploy -c - shop
    services: {web: {image: nginx}}
%%host [--node NAME]: the cell's body is an sh script on the lab host, or on a node
    %%host
    ls /var/lib/docker
%%writefile [-a] FILE [&& LINE]: write or extend a file, and then run a magic or a shell command
    %%writefile Dockerfile && docker build -t hello .
    FROM busybox
%%ask: a question and its choices, one `- choice` a line
    %%ask
    Does the file outlast its container?
    - yes
    - no
%%outcome: Python whose last line names the choice that came true
    %%outcome
    'yes' if files else 'no'
%%why: a question on a cause, with feedback below each choice
    %%why
    Why did the file outlast its container?
    - [x] It is in a volume
      A volume is stored apart from the container.
    - It is in the image
      A second container of the image lacked it.
"""


class Magic(NamedTuple):
    """A line magic or a cell magic."""

    summary: str
    prefix: str
    name: str
    example: str

    @property
    def kind(self) -> str:
        return "line" if self.prefix == "%" else "cell"

    @property
    def has_own_help(self) -> bool:
        """Whether a table of flags answers `--help`. Otherwise, `help` does."""
        return self.name not in (
            "host",
            "writefile",
            "ask",
            "outcome",
            "why",
            "docker-machine",
            "minikube",
        )

    @property
    def help(self) -> str:
        more = f"\n`%{self.name} --help` has the details.\n" if self.has_own_help else ""
        return f"{self.summary}\n\nExample:\n{self.example}{more}"


MAGICS = [Magic(*row) for row in re.findall(r"(?m)^((%+)([\w-]+).*)\n((?: .*\n)+)", _TEXT)]
