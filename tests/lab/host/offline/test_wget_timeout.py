"""`wget -T` in the busybox stand-in. The expected results are those of the official 1.38."""

import ipaddress

import pytest

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox, pytest.mark.long]

SERVER = r"""
mkdir cgi-bin && echo page > index.html
script() { printf '#!/bin/sh\necho Content-Type: text/plain; echo\n%s\n' "$2" > cgi-bin/$1; }
script slow 'for n in $(seq 20); do echo $n; sleep 0.2; done'
script stalled 'echo begun; sleep 600'
chmod +x cgi-bin/* && httpd
"""


def wget(lab, line, *options):
    script = f"{SERVER}\nwget -qO- {line}"
    result = lab.docker("run", "--rm", "-q", "-w", "/tmp", *options, "busybox", "sh", "-c", script)
    return result.returncode, result.stdout, result.stderr


def test_a_download_may_take_longer_than_the_limit(lab):
    numbers = "".join(f"{number}\n" for number in range(1, 21))
    assert wget(lab, "-T 3 127.0.0.1/cgi-bin/slow") == (0, numbers, "")


def test_a_server_that_falls_silent_is_a_timeout(lab):
    status, _, error = wget(lab, "-T 1 127.0.0.1/cgi-bin/stalled")
    assert (status, error) == (1, "wget: download timed out\n")


def test_an_error_keeps_its_message_and_its_status(lab):
    error = "wget: server returned error: HTTP/1.1 404 Not Found\n"
    assert wget(lab, "-T 30 127.0.0.1/missing") == (1, "", error)


def test_a_name_server_that_does_not_answer_is_a_bad_address(lab):
    subnet = lab.ok("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "bridge")
    unused = ipaddress.ip_network(subnet.strip())[-2]
    options = (f"--dns={unused}", "--dns-search=.", "--dns-option=attempts:1")
    assert wget(lab, "-T 1 web", *options) == (1, "", "wget: bad address 'web'\n")


def test_it_works_in_an_image_with_another_shell(lab, tmp_path):
    dockerfile = "FROM debian\nCOPY --from=busybox:musl /bin/busybox /bin/wget /bin/\n"
    (tmp_path / "Dockerfile").write_text(dockerfile)
    lab.ok("build", "-q", "-t", "copied", str(tmp_path), timeout_s=300)
    script = "echo page > index.html && busybox httpd && wget -T 30 -qO- 127.0.0.1"
    assert lab.ok("run", "--rm", "-w", "/tmp", "copied", "sh", "-c", script) == "page\n"
