"""The last milestone's requirement: each part fails in turn, and no confirmed write is lost."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from labkit.lessons.checks.checks import Verdict, expect
from labkit.load.application import FILE, Application
from labkit.practice.project.compose import ComposeTrial, compose_file
from labkit.practice.project.image_checks import expect_page
from labkit.practice.project.kubernetes import KubeTrial, ShippedTrial
from labkit.practice.project.manifests import WORKLOADS, name_of, of_kind, replicas_of
from labkit.practice.project.requirement import file_requirement, requirement
from labkit.practice.project.traffic import disturb, expect_passed
from labkit.practice.project.trial import Trial
from labkit.practice.project.writes import Votes, scenario_of


def shipped_trial(directory: Path, application: Application) -> Trial:
    """Return the trial of the project's chart, else of its manifests, else of its Compose file."""
    trial = ShippedTrial(directory, application)
    has_objects = trial.has_chart or (directory / application.manifests[0]).exists()
    is_compose = not has_objects and compose_file(directory)
    return ComposeTrial(directory, application) if is_compose else trial


@file_requirement("The project's files describe {services}", is_gate=True)
def is_described(trial: Trial) -> bool:
    trial.load()
    return True


@requirement("It starts, and answers", is_gate=True)
def starts(trial: Trial) -> Verdict:
    trial.deploy()
    return expect_page(trial)


def _subject(trial: Trial) -> list[str]:
    """Return the arguments that tell `load` where to send requests, and what to disturb."""
    if not isinstance(trial, KubeTrial):
        return [f"compose/{trial.entry}", "--aim", "all"]
    workloads = [
        f"{obj['kind'].lower()}/{name_of(obj)}"
        for obj in of_kind(trial.objects, *WORKLOADS)
        if replicas_of(obj) and trial.namespace_of(obj) == trial.namespace
    ]
    return [trial.load_subject, "-n", trial.namespace, "--aim", ",".join(workloads)]


def _requests(trial: Trial) -> list[str]:
    """Return the arguments for the application's requests."""
    if scenario_of(trial):
        return ["--scenario", FILE]
    rate = trial.app.requests.get("rate")
    return ["--path", trial.app.health, *(["--rate", f"{rate:g}"] if rate else [])]


@requirement(
    "It survives a crash and the replacement of each part, without losing {a_write}", is_gate=True
)
def survives(trial: Trial) -> Iterator[Verdict]:
    arguments = [*_subject(trial), "--disturb", "crash,delete"]
    if not trial.app.is_poll:
        yield expect_passed(disturb(trial, [*arguments, *_requests(trial)]))
        return
    votes = Votes(trial)
    before = votes.totals()
    load = disturb(trial, [*arguments, "-d", votes.form(before), "--rate", "10"])
    counted = sum(votes.totals().values()) - sum(before.values())
    yield expect(
        counted >= load["answered"],
        expected=f"all {load['answered']} confirmed votes are counted",
        found=f"only {max(counted, 0)} are",
        hint="Redis must write each vote to its volume before it answers: see `--appendonly`.",
    )
    yield expect_passed(load)


@requirement("Its probes and clients outlast an outage of each dependency", added_after="0.11.0")
def outlasts_outage(trial: Trial) -> Verdict | bool:
    arguments = [*_subject(trial), "--disturb", "outage"]
    if trial.app.is_poll:
        votes = Votes(trial)
        arguments += ["-d", votes.form(votes.totals()), "--rate", "10"]
    else:
        arguments += _requests(trial)
    load = disturb(trial, arguments)
    has_dependency = any(not result["skipped"] for result in load["disturbances"])
    return expect_passed(load) if has_dependency else True
