"""Execution of one build stage: each instruction hits the cache or creates an image."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from labkit.base.dockerapi.ids import new_id, short_id
from labkit.base.dockerapi.signals import parse_signal
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.host.image.builder import image_config
from labkit.host.image.builder.build_record import StepRecord, hash_of
from labkit.host.image.builder.copy_step import copy_step, workdir_step
from labkit.host.image.builder.dockerfile.expand import expand_words
from labkit.host.image.builder.dockerfile.instructions import (
    Add,
    Arg,
    Cmd,
    Copy,
    Entrypoint,
    Env,
    Expose,
    Healthcheck,
    Instruction,
    Label,
    Maintainer,
    OnBuild,
    Run,
    Shell,
    StopSignal,
    User,
    Volume,
    Workdir,
)
from labkit.host.image.builder.dockerfile.parser import parse_trigger
from labkit.host.image.builder.plan import find_stage
from labkit.host.image.builder.run_step import run_step
from labkit.host.image.builder.stage_state import StageState
from labkit.host.image.model import Image

_MAX_METADATA_IMAGES = 50
"""The number of consecutive metadata-only steps that each get an image of their own."""


class StageBuild(StageState):
    """The executor of the instructions of one stage."""

    _metadata_steps = 0

    # -- the stage -------------------------------------------------------------------------------

    async def run(self, first_step: int, steps: int) -> Image | None:
        """Build the stage and return its image, or None for a `FROM scratch` without steps."""
        number = first_step
        await self.emit_stream(f"Step {number}/{steps} : {self.stage.base.source}\n")
        await self._with_line_hint(self.stage.base, self._from)
        await self.emit_stream(f" ---> {short_id(self.image.id) if self.image else ''}\n")
        for step in self.stage.steps:
            number += 1
            await self.emit_stream(f"Step {number}/{steps} : {step.source}\n")
            await self.dispatch(step)
            await self.emit_stream(f" ---> {short_id(self.image.id) if self.image else ''}\n")
        await self.flush_pending_steps()
        if self.image is not None:
            await self.emit({"aux": {"ID": self.image.id}})
        self.work.finished[self.stage.number] = self
        self.work.declared[self.stage.number] = self.arguments
        return self.image

    async def _with_line_hint(
        self, step: Instruction, action: Callable[[], Awaitable[None]]
    ) -> None:
        """Run `action`, and add the step's line number to the hint of any error."""
        try:
            await action()
        except LabkitError as error:
            self.work.failed_line = self.work.failed_line or step.line
            location = f"line {step.line} of the Dockerfile"
            if error.hint is None:
                error.hint = f"{location}: {step.source[:120]}"
            elif "of the Dockerfile" not in error.hint:
                error.hint = f"{error.hint} ({location})"
            raise

    async def dispatch(self, step: Instruction) -> None:
        """Execute one instruction."""
        if isinstance(step, Run | Copy | Workdir):
            await self.flush_pending_steps()
            self._metadata_steps = 0
        self._begin_record(step)
        async with self.step_lock:
            if isinstance(step, Run):
                await self._with_line_hint(step, lambda: run_step(self, step))
            elif isinstance(step, Copy | Add):
                await self._with_line_hint(step, lambda: copy_step(self, step))
            elif isinstance(step, Workdir):
                await self._with_line_hint(step, lambda: workdir_step(self, step))
            else:
                await self._with_line_hint(step, lambda: self._apply_metadata(step))

    def _begin_record(self, step: Instruction) -> None:
        """Record an instruction's inputs, apart from its files, which are added when hashed."""
        settings: dict[str, object] = {
            "the base image": self.base_id,
            "the platform": self.platform,
            "SOURCE_DATE_EPOCH": self.work.options.epoch_s,
        }
        text = step.source
        if isinstance(step, Run | Copy):
            text += "".join(heredoc.content for heredoc in step.heredocs)
            settings["WORKDIR"] = self.config.get("WorkingDir")
        if isinstance(step, Run | Workdir):
            settings["USER"] = self.config.get("User")
        names = re.findall(r"\$\{?(\w+)", text)
        if isinstance(step, Run):  # its process gets every variable
            settings["SHELL"] = self.config.get("Shell")
            names = list(self.variables())
        variables = self.variables() if names else {}
        for name in names:
            kind = "build argument" if name in self.argument_names else "variable"
            settings[f"the {kind} {name}"] = variables.get(name)
        self.record = StepRecord(
            stage=self.stage.name,
            line=step.line,
            keyword=type(step).__name__.upper(),
            instruction=hash_of(text),
            below=hash_of(self.image.diff_ids if self.image else ()),
            settings={name: hash_of(value) for name, value in settings.items()},
        )
        self.work.steps.append(self.record)

    async def _from(self) -> None:
        name = self.work.base_name(self.stage)
        base_stage = find_stage(self.work.stages, name, before=self.stage.number)
        if base_stage is not None:
            # Shielded, so that cancelling this stage does not cancel the base stage.
            self.image = await asyncio.shield(self.work.result_of(base_stage, self.emit))
            parent: StageState = self.work.finished[base_stage.number]
            self.arguments, self.config = dict(parent.arguments), dict(parent.config)
            self.argument_names = dict(parent.argument_names)
            self.author, self.platform = parent.author, parent.platform
        else:
            self.platform = self.work.platform_of(self.stage)
            if name.lower() != "scratch":
                self.image = await self.work.image(name, self.platform, self.emit)
                self.base_id = self.image.id
                # A deep copy: the store caches the image's configuration for all its users.
                self.config = json.loads(json.dumps(dict(self.image.defaults)))
                self.author = str(self.image.config.get("author") or "")
        if not image_config.environment_of(self.config).get("PATH"):
            self.config = image_config.set_environment(
                self.config, {"PATH": image_config.DEFAULT_PATH}
            )
        # Removed, because triggers run in the image's children but not in its grandchildren.
        triggers = self.config.pop("OnBuild", None) or []
        if triggers:
            await self._triggers(triggers)

    async def _triggers(self, triggers: list[str]) -> None:
        plural = "s" if len(triggers) > 1 else ""
        await self.emit_stream(f"# Executing {len(triggers)} build trigger{plural}\n")
        for trigger in triggers:
            await self.dispatch(parse_trigger(trigger, self.stage.base.line))

    # -- making images -----------------------------------------------------------------------------

    async def _apply_metadata(self, step: Instruction) -> None:
        """Execute an instruction that changes only the configuration."""
        if isinstance(step, Healthcheck):
            await self._note_healthcheck_override()
        comment, config = self.change_of(step)
        created_by = image_config.nop(config, comment)
        self._metadata_steps += 1
        if self._metadata_steps > _MAX_METADATA_IMAGES:
            # Each image holds the whole configuration, so one image per line would have quadratic
            # cost.
            self.waiting.append(created_by)
            self.config = dict(config)
            return
        if await self.use_cache(created_by, config):
            return
        # No container runs; the ID only fills the lines that the classic builder prints.
        container = short_id(new_id())
        await self.emit_stream(f" ---> Running in {container}\n")
        await self.commit(None, created_by, config)
        await self.emit_stream(f" ---> Removed intermediate container {container}\n")

    def change_of(self, step: Instruction) -> _Change:
        """Return the history text of a metadata instruction, and the configuration after it."""
        if isinstance(step, Arg):
            return self._argument(step), self.config
        return _CHANGES[type(step)](self, step)

    async def _note_healthcheck_override(self) -> None:
        test = (self.config.get("Healthcheck") or {}).get("Test") or ["NONE"]
        if test[0] != "NONE":
            previous = image_config.go_list(test, quoted=False)
            await self.emit_stream(f"Note: overriding previous HEALTHCHECK: {previous}\n")

    def _argument(self, step: Arg) -> str:
        declarations = []
        for name, default in step.pairs:
            name = self.expand(name)
            value = None if default is None else self.expand(default)
            declarations.append(name if value is None else f"{name}={value}")
            self.work.consumed.add(name)
            self.argument_names[name] = None
            override = self.work.options.arguments.get(name)
            if override is not None:
                value = override
            elif value is None:
                value = self.work.global_arguments.get(name)
            if value is not None:
                self.arguments[name] = value
                if name in image_config.environment_of(self.config):
                    self.shadowing[name] = value
        return f"ARG {' '.join(declarations)}"


_Change = tuple[str, dict[str, Any]]


def _env(build: StageBuild, step: Env) -> _Change:
    values = {build.expand(name): build.expand(value) for name, value in step.pairs}
    assignments = " ".join(f"{name}={value}" for name, value in values.items())
    for name in values:
        build.shadowing.pop(name, None)
    return f"ENV {assignments}", image_config.set_environment(build.config, values)


def _label(build: StageBuild, step: Label) -> _Change:
    values = {build.expand(name): build.expand(value) for name, value in step.pairs}
    assignments = " ".join(f"{name}={value}" for name, value in values.items())
    labels = {**(build.config.get("Labels") or {}), **values}
    return f"LABEL {assignments}", {**build.config, "Labels": labels}


def _cmd(build: StageBuild, step: Cmd) -> _Change:
    argv = image_config.command_argv(build.config, step.command)
    build.has_cmd = True
    return f"CMD {image_config.go_list(argv, quoted=True)}", {**build.config, "Cmd": argv}


def _entrypoint(build: StageBuild, step: Entrypoint) -> _Change:
    argv = image_config.command_argv(build.config, step.command)
    config = {**build.config, "Entrypoint": argv}
    if not build.has_cmd:
        # The base image's CMD was meant for the base image's entrypoint.
        config.pop("Cmd", None)
    return f"ENTRYPOINT {image_config.go_list(argv, quoted=True)}", config


def _expose(build: StageBuild, step: Expose) -> _Change:
    ports = []
    for word in step.ports:
        ports += expand_words(word, build.variables(), build.work.escape)
    exposed_ports = {**(build.config.get("ExposedPorts") or {})}
    exposed_ports |= {port: {} for port in image_config.parse_exposed_ports(ports)}
    return f"EXPOSE {' '.join(ports)}", {**build.config, "ExposedPorts": exposed_ports}


def _volume(build: StageBuild, step: Volume) -> _Change:
    paths = [build.expand(path) for path in step.paths]
    if not all(path.strip() for path in paths):
        raise InvalidParameter("VOLUME specified can not be an empty string")
    volumes = {**(build.config.get("Volumes") or {}), **{path: {} for path in paths}}
    return f"VOLUME {image_config.go_list(paths, quoted=False)}", {
        **build.config,
        "Volumes": volumes,
    }


def _user(build: StageBuild, step: User) -> _Change:
    user = build.expand(step.user)
    return f"USER {user}", {**build.config, "User": user}


def _stop_signal(build: StageBuild, step: StopSignal) -> _Change:
    signal = build.expand(step.signal)
    parse_signal(signal)
    return f"STOPSIGNAL {signal}", {**build.config, "StopSignal": signal}


def _maintainer(build: StageBuild, step: Maintainer) -> _Change:
    build.author = step.name
    return f"MAINTAINER {step.name}", build.config


def _onbuild(build: StageBuild, step: OnBuild) -> _Change:
    triggers = [*(build.config.get("OnBuild") or []), step.trigger]
    return f"ONBUILD {step.trigger}", {**build.config, "OnBuild": triggers}


def _shell(build: StageBuild, step: Shell) -> _Change:
    shell = image_config.go_list(step.words, quoted=False)
    return f"SHELL {shell}", {**build.config, "Shell": list(step.words)}


def _health(build: StageBuild, step: Healthcheck) -> _Change:
    value, history_text = image_config.healthcheck_config(step)
    return history_text, {**build.config, "Healthcheck": value}


_CHANGES: Mapping[type[Instruction], Callable[[StageBuild, Any], _Change]] = {
    Cmd: _cmd,
    Entrypoint: _entrypoint,
    Env: _env,
    Expose: _expose,
    Healthcheck: _health,
    Label: _label,
    Maintainer: _maintainer,
    OnBuild: _onbuild,
    Shell: _shell,
    StopSignal: _stop_signal,
    User: _user,
    Volume: _volume,
}
