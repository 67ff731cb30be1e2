"""Mutate the model answer of a build exercise, and list the mutants that its checks accept.

    python -m tests.tools.build_mutations raft|scheduler|runtime [--sample N] [--seed N]

The exit status is 1 if build_survivors.toml does not explain one of them. Raft and the scheduler
run in this process, the latter on an API server that only stores objects. The runtime needs a lab.
For a survivor that is no right answer, add a scenario; a stricter one needs a new edition.
"""

import argparse
import ast
import json
import random
import signal
import sys
import tempfile
import tomllib
from contextlib import ExitStack
from copy import deepcopy
from functools import partial
from pathlib import Path
from types import SimpleNamespace

from labkit.controller import judge
from labkit.practice.raft import scenarios, search
from labkit.practice.raft.driver import Driver
from labkit.practice.raft.history import EDITION, RaftStage
from labkit.practice.scheduler import stages
from labkit.practice.scheduler.scenarios import scenarios_of
from labkit.practice.scheduler.trial import SchedulerTrial
from labkit.practice.watchdog import CallStuck
from tests.lab.exercises import test_build_runtime as runtime
from tests.unit.practice import test_scheduler_trial as scheduler
from tests.unit.practice.raft.answers import model

SURVIVORS = Path(__file__).with_name("build_survivors.toml")
OPERATORS = [(ast.Lt, ast.LtE), (ast.Gt, ast.GtE), (ast.Eq, ast.NotEq), (ast.In, ast.NotIn)]
OPERATORS += [(ast.Is, ast.IsNot), (ast.Add, ast.Sub)]
SWAPS = dict(OPERATORS) | {second: first for first, second in OPERATORS}
CONTROLLER = ("has_finished", "is_owned", "is_active", "new_pod", "create_pods", "reconcile")
RUNTIME_STAGES = {
    "pull": [1],
    "mount_image": [2],
    "enter_root": [3, 4],
    "create_cgroups": [5],
    "enter_network": [6],
    "become_container": [4, 7, 5, 6],
    "run": [7, 4, 5],
}
"""The functions that a learner writes, and the stages that judge them."""


def replacements(node):
    """Yield what can stand in a node's place."""
    match node:
        case ast.Compare(left, [operator], right):
            yield ast.Compare(left, [SWAPS[type(operator)]()], right)
        case ast.BinOp(left, ast.Add() | ast.Sub() as operator, right):
            yield ast.BinOp(left, SWAPS[type(operator)](), right)
        case ast.BoolOp(_, operands) | ast.Call(ast.Name("min" | "max"), [_, _] as operands):
            yield from operands
        case ast.Constant(bool(value)):
            yield ast.Constant(not value)
        case ast.Constant(int(value)):
            yield ast.Constant(value + 1)
        case ast.If(_, body, otherwise):
            yield ast.If(ast.Constant(True), body, otherwise)
            yield ast.If(ast.Constant(False), body, otherwise)
        case ast.Continue():
            yield ast.Break()
        case ast.Expr(ast.Call()) | ast.AugAssign() | ast.Delete() | ast.Raise():
            yield ast.Pass()
        case ast.Assign([ast.Attribute() | ast.Subscript()]):
            yield ast.Pass()


def variants(node):
    """Change a tree in place, pause at each change, and restore it."""
    for field, value in ast.iter_fields(node):
        for index, child in enumerate(value if isinstance(value, list) else [value]):
            if not isinstance(child, ast.AST):
                continue
            for other in replacements(child):
                is_list = isinstance(value, list)
                changed = [*value[:index], other, *value[index + 1 :]] if is_list else other
                setattr(node, field, changed)
                yield
            setattr(node, field, value)
            yield from variants(child)


def mutants(source):
    """Yield each mutant's function, its description and its source."""
    blocks = {node: ast.unparse(node) for node in ast.parse(source).body}
    for node, original in blocks.items():
        for _ in variants(node) if isinstance(node, ast.FunctionDef) else ():
            changed = ast.unparse(node)
            pairs = zip(original.splitlines(), changed.splitlines(), strict=True)
            old, new = next((old.strip(), new.strip()) for old, new in pairs if old != new)
            if new in ("pass", "break", "if True:", "if False:"):
                new = f"{old} -> {new}"
            yield node.name, f"{node.name}: {new}", "\n".join((blocks | {node: changed}).values())


def raft_passes(_function, source):
    """Play the last stage, which has every directed scenario, without shrinking a failure."""
    driver, stage = Driver("myraft.py", source), max(RaftStage)
    for scenario in scenarios.scenarios_of(stage, EDITION):
        if search._play(lambda c: json.loads(driver.handle(c)), stage, scenario).property_name:
            return False
    return True


def end_loop(*_):
    raise CallStuck


def scheduler_passes(function, source):
    signal.signal(signal.SIGVTALRM, end_loop)
    module = {}
    exec(source, module)

    def schedule(handler):
        api = SimpleNamespace(get=partial(handler, "GET", body=None), post=partial(handler, "POST"))
        module["schedule"](api)

    def reconcile(*args):
        signal.setitimer(signal.ITIMER_VIRTUAL, 0.5)
        try:
            return module["reconcile"](*args)
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)

    program = SimpleNamespace(schedule=schedule, reconcile=reconcile)
    try:
        for stage in range(1, 9):
            for scenario in scenarios_of(stage):
                SchedulerTrial(scheduler.FakeCluster(), program, deepcopy(scenario)).run()
        searches = stages._SEARCHES[6] + stages._SEARCHES[7] if function in CONTROLLER else []
        return not any(judge(reconcile, **arguments).fault for arguments in searches)
    except (Exception, CallStuck):  # noqa: BLE001  # the worker reports any error as a mistake
        return False


def runtime_passes(lab, directory, function, source):
    results = (runtime.judge(lab, directory, source, n) for n in RUNTIME_STAGES[function])
    return all(result.state == "passed" for result in results)


def prepare(build, stack):
    """Return a build's model answer, and the function that judges a mutant of it."""
    if build == "raft":
        return model(), raft_passes
    if build == "scheduler":
        return scheduler.MODEL, scheduler_passes
    lab = stack.enter_context(runtime.private_lab())
    lab.request("POST", "/images/create?fromImage=busybox&tag=1.38")
    directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    return runtime.MODEL, partial(runtime_passes, lab, directory)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", choices=("raft", "scheduler", "runtime"))
    parser.add_argument("--sample", type=int, help="default: all")
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    reasons, survivors = tomllib.loads(SURVIVORS.read_text())[args.build], []
    with ExitStack() as stack:
        source, passes = prepare(args.build, stack)
        every = [m for m in mutants(source) if args.build != "runtime" or m[0] in RUNTIME_STAGES]
        assert passes(every[0][0], source), "the model answer fails"
        random.Random(args.seed).shuffle(every)
        chosen = every[: args.sample]
        for function, description, mutant in chosen:
            if passes(function, mutant):
                survivors.append(description)
                print(f"{description}\n    {reasons.get(description, 'UNEXPLAINED')}", flush=True)
    print(f"{len(chosen)} of {len(every)} mutants tried, {len(survivors)} survive")
    return 0 if reasons.keys() >= set(survivors) else 1


if __name__ == "__main__":
    sys.exit(main())
