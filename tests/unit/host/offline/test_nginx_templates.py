"""Settings from templates in the nginx stand-in, as the page of that image describes them."""

import subprocess
from importlib.resources import files

SCRIPT = files("labkit.host.offline.standins").joinpath("files", "nginx-templates.sh")


def fill(tmp_path, text, **env):
    (tmp_path / "templates/more").mkdir(parents=True)
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "templates/more/site.conf.template").write_text(text)
    (tmp_path / "templates/notes.txt").write_text("no template")
    directories = {
        "NGINX_ENVSUBST_TEMPLATE_DIR": f"{tmp_path}/templates",
        "NGINX_ENVSUBST_OUTPUT_DIR": f"{tmp_path}/conf.d",
    }
    env = {"PATH": "/usr/bin:/bin", **directories, **env}
    subprocess.run(["sh", str(SCRIPT)], env=env, check=True, timeout=60)
    assert [path.name for path in (tmp_path / "conf.d").rglob("*.*")] == ["site.conf"]
    return (tmp_path / "conf.d/more/site.conf").read_text()


def test_variables_of_the_environment_are_filled_in_and_nginx_keeps_its_own(tmp_path):
    text = "listen ${PORT};\nproxy_set_header Host $host:$PORT;\nreturn 200 '$ & \\1';\n"
    expected = text.replace("${PORT}", "8080").replace("$PORT", "8080")
    assert fill(tmp_path, text, PORT="8080") == expected


def test_the_envsubst_filter_selects_the_variables_to_substitute(tmp_path):
    env = {"SITE_PORT": "80", "host": "no", "NGINX_ENVSUBST_FILTER": "^SITE_"}
    assert fill(tmp_path, "$host $SITE_PORT\n", **env) == "$host 80\n"


def test_a_value_is_not_filled_in_again(tmp_path):
    assert fill(tmp_path, "a $ONE b\n", ONE="$TWO & \\2", TWO="no") == "a $TWO & \\2 b\n"
