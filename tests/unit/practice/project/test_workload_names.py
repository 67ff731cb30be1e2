"""labkit.toml has the names of the Compose file, and the manifests may have others."""

import pytest
import yaml

from labkit.load.application import read_application
from labkit.practice.project.assessment.plan import plan_of, steps_of
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.runner import Unmet
from labkit.practice.project.service_checks import keeps_data

SERVICES = {"app": {"build": {"context": "."}}, "db": {"image": "postgres:17"}}


@pytest.fixture
def trial_of(tmp_path, monkeypatch):
    """Return the trial of workloads with these images. A Service leads to `server`."""
    monkeypatch.setattr(ComposeTrial, "model", {"services": SERVICES})
    (tmp_path / "compose.yaml").touch()
    (tmp_path / "labkit.toml").write_text(
        'image = "shop"\nservice = "app"\nport = 80\nhealth = "/"\nstore = "db"\n'
        'write = "PUT /{{id}}"\nread = "/{{id}}"\n'
    )

    def trial_of(images):
        selector = {"selector": {"is": "server"}}
        objects = [{"kind": "Service", "metadata": {"name": "door"}, "spec": selector}]
        for name, image in images.items():
            pod = {"metadata": {"labels": {"is": name}}, "spec": {"containers": [{"image": image}]}}
            pod["spec"]["initContainers"] = [{"image": "postgres", "args": ["pg_isready"]}]
            metadata = {"name": name}
            objects.append({"kind": "Deployment", "metadata": metadata, "spec": {"template": pod}})
        (tmp_path / "k8s").mkdir()
        (tmp_path / "k8s/all.yaml").write_text(yaml.safe_dump_all(objects))
        return KubeTrial(tmp_path, read_application(tmp_path))

    return trial_of


def test_a_workload_of_another_name_is_found_by_its_image(trial_of):
    trial = trial_of({"mailer": "me/shop:2", "server": "me/shop:2", "app-data": "postgres:16"})
    trial.load()
    names = {key: obj["metadata"]["name"] for key, obj in trial.workloads.items()}
    assert names == {"app": "server", "db": "app-data"}


def test_of_two_stores_with_that_image_neither_is_guessed(trial_of):
    trial = trial_of({"server": "shop", "first": "postgres", "second": "postgres"})
    with pytest.raises(Unmet, match="named db"):
        trial.load()


def test_a_wrong_selector_is_not_reported_as_a_wrong_name(trial_of):
    with pytest.raises(Unmet) as caught:
        trial_of({"shop": "shop", "db": "postgres"}).load()
    assert caught.value.reason == (
        "expected a Service for the Pods of shop; no selector of door matches their labels"
    )


def test_the_files_do_not_refute_a_claim_of_a_store_that_only_the_cluster_has(trial_of):
    trial = trial_of({"server": "shop", "db": "postgres", "archive": "mysql"})
    trial.load()
    assert not keeps_data.in_files(trial)
    trial.objects[-1]["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}}]
    assert keeps_data.in_files(trial)


def test_with_a_store_outside_the_cluster_the_disturbances_are_made_in_compose(trial_of):
    trial = trial_of({"server": "shop"})
    plan = plan_of(trial.directory, trial.app, "")
    reasons = {result.name: result.reason for result in plan.omissions}
    assert "no workload with the name or the image of db" in reasons["kubernetes"]
    assert "survives" in {step.general.name for step in steps_of(plan.labs[0])}
    assert not any(isinstance(item.trial, KubeTrial) for lab in plan.labs for item in lab)
