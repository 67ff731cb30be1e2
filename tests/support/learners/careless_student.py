"""A student who gives an exercise's model answers, with the mistakes that a seed selects.

The student does not read the outputs, so a mistake may cost points. That is intended: whatever
Check gives in the end, Hand in must give too. cohort.py compares the marks.
"""

import random
import re
import shlex
import time
import tomllib
from collections import Counter

from labkit.base.polling import wait_until
from labkit.jupyter.magics.grammar import substitute_text
from labkit.practice.drills.incident_solution import script_cells
from tests.course.conftest import ROOT

from .model_answers import as_command, split
from .workplace import log

FALSE_STARTS = {
    name: false_start["script"]
    for path in sorted(ROOT.glob("tests/course/exercises/false_starts/*.toml"))
    for name, false_start in tomllib.loads(path.read_text()).items()
}
PLACES = ("own cell", "new cell", "overwritten cell", "deleted cell", "misplaced cell", "terminal")

_WAITS = re.compile(r"%lab (until|load)|rollout status|kubectl.* wait |--detach=false")
"""After a wrong answer, these would only wait for their time limit."""
_ONLY_SHOWS = re.compile(r"%lab (view|judge) |testbed\(")
_NUMBER = re.compile(r"(?<![\w.:$/{-])\d+(?![\d.])")
"""A number, unless it is part of a name, an image's tag or an address."""
_REMOVALS = {
    r"%docker (?:run|create) .*--name (\S+).*": r"%docker rm -f \1",
    r"%docker (network|volume) create .*?(\S+)": r"%docker \1 rm \2",
    r"%docker service create .*--name (\S+).*": r"%docker service rm \1",
    r"%kubectl( -n \S+)? create ((?:role\w*|serviceaccount) \S+).*": r"%kubectl\1 delete \2",
    r"%kubectl( -n \S+)? apply (-f \S+)": r"%kubectl\1 delete \2 --now",
}
"""For a command that creates an object, the one that removes it."""
_TAKES_CONTAINER = re.compile(r"%docker (rm|start|restart|kill|exec|logs|update|commit|network) ")


class CarelessStudent:
    """One attempt at `steps`. `habits` counts the places that it used, and the mistakes."""

    def __init__(self, workplace, steps, seed):
        self.workplace, self.steps = workplace, steps
        self.random = random.Random(f"{workplace.path.stem} {seed}")
        self.habits = Counter()
        # Some students live in the terminal, and others hardly open it.
        self.place_weights = [self.random.random() ** 2 for _ in PLACES]
        self.place_weights[-1] *= 3
        # A long exercise gets no more mistakes than a short one, which limits its cost.
        answer_count = sum(not step.is_given for step in steps)
        self.mistake_rate = min(0.6, self.random.uniform(4, 9) / answer_count)
        self.has_cluster = any("kubectl" in step.source for step in steps)
        self.index, self.place = 0, PLACES[0]
        self.last_cell = None
        self.cells_run = []
        self.names_lost = set()

    @property
    def step(self):
        return self.steps[self.index]

    def solve(self):
        """Take every step, and return the report of the last Check."""
        for index, step in enumerate(self.steps):
            self.index = index
            if index == 0 or self.steps[index - 1].cell_id != step.cell_id:
                self.last_cell = self.workplace.cell(step.cell_id)
                self.change_place()
            if step.is_given:
                self.run_given(step)
                continue
            if self.random.random() < 0.2:
                self.change_place()
            is_last_of_repair = step.incident and not self.next_step_has(step.incident)
            self.take_step()
            if is_last_of_repair and self.random.random() < 0.15:
                self.repair_twice()
            if self.random.random() < self.mistake_rate / 2:
                self.make_mistake(self.accidents())
            if self.random.random() < 0.3:
                self.workplace.save()
        return self.check_until_settled()

    def next_step_has(self, incident):
        return any(step.incident is incident for step in self.steps[self.index + 1 :])

    def run_given(self, step):
        if not (_ONLY_SHOWS.match(step.source) and self.random.random() < 0.8):
            self.run(self.workplace.cell(step.cell_id))

    def take_step(self):
        step = self.step
        is_first_of_repair = step.incident and not self.steps[self.index - 1].incident
        if is_first_of_repair and self.random.random() < 0.4:
            self.make_mistake([self.false_start])
        if self.random.random() < self.mistake_rate:
            self.make_mistake(self.slips())
        else:
            self.give(step)

    def make_mistake(self, mistakes):
        mistake = self.random.choice(mistakes)
        self.habits[mistake.__name__] += 1
        log(f"# {mistake.__name__}")
        mistake()

    def check_until_settled(self):
        """Press Check until it gives all points, or the same points twice."""
        report = self.workplace.check()
        while report["score"] < report["max"]:
            time.sleep(4)
            previous, report = report, self.workplace.check()
            if report["score"] == previous["score"]:
                break
        return report

    # Where the student works

    def change_place(self):
        [self.place] = self.random.choices(PLACES, self.place_weights)

    def give(self, step):
        """Take a step without a mistake."""
        if step.file and self.place == "terminal":
            self.habits["editor"] += 1
            self.workplace.edit(step.file, step.text_after(self.workplace.read(step.file)))
        else:
            self.enter(step.source)

    def enter(self, source, interrupt_after_s=None):
        """Run code in the current place, and return its output."""
        self.define_lost_names(source)
        # Each lab elects its own leader, so exercise 11 tells students not to type its name.
        if self.place == "terminal" and as_command(source) and "{leader}" not in source:
            self.habits["terminal"] += 1
            return self.type(as_command(source), interrupt_after_s)
        place = "new cell" if self.place == "terminal" else self.place
        self.habits[place] += 1
        workplace, own_cell = self.workplace, self.workplace.cell(self.step.cell_id)
        if place == "overwritten cell" or (place == "own cell" and own_cell not in self.cells_run):
            cell = own_cell
        elif place == "misplaced cell":
            first = workplace.notebook.cells.index(workplace.cell(self.steps[1].cell_id))
            cell = workplace.add_cell(self.random.choice(workplace.notebook.cells[first:]))
        else:
            cell = workplace.add_cell(self.last_cell)
        cell.source = source
        output = self.run(cell, interrupt_after_s)
        if place == "deleted cell":
            workplace.delete_cell(self.cells_run.pop())
        elif place != "misplaced cell" and cell is not own_cell:
            self.last_cell = cell
        return output

    def run(self, cell, interrupt_after_s=None):
        self.cells_run.append(cell)
        return self.workplace.run(cell, interrupt_after_s=interrupt_after_s)

    def type(self, command, interrupt_after_s):
        if re.search(r"\{\w+\}", command):
            command = substitute_text(command, self.workplace.names())
        if not command.startswith("labkit until "):
            return self.workplace.type(command, interrupt_after_s)
        # A terminal has no such command: the student looks until it is so.
        options, _, listing = command.partition(" -- ")
        *flags, pattern = shlex.split(options)

        def is_shown():
            count = len(re.findall(f"(?m){pattern}", self.workplace.type(f"{listing} 2>&1 | cat")))
            return count == int(flags[-1]) if "--count" in flags else count > 0

        wait_until(is_shown, 60, every_s=2)
        return ""

    def define_lost_names(self, source):
        """After a restart of the kernel, assign again the student's variables that code needs."""
        for step in self.steps[: self.index]:
            assigned = re.match(r"([\w, ]+) = ", step.source)
            names = set(assigned[1].split(", ")) if assigned and not step.is_given else set()
            if names & self.names_lost & set(re.findall(r"\w+", source)):
                self.names_lost -= names
                self.enter(step.source)

    def removal(self, source):
        """Return the command that removes what `source` creates, or ""."""
        matches = ((re.fullmatch(pattern, source), text) for pattern, text in _REMOVALS.items())
        return next((match.expand(text) for match, text in matches if match), "")

    # Slips: each ends with the current step taken

    def slips(self):
        source = self.step.source
        if self.step.file:
            return [self.wrong_draft, self.wrong_draft, self.sed_after_draft, self.later_edit]
        slips = [self.typo, self.later_step_first, self.interrupt_after_work]
        if source.startswith("answer("):
            slips += [self.wrong_answer] * 3
        if as_command(source) and not _WAITS.search(source):
            slips += [self.run_twice, self.interrupt_and_retry]
        if self.removal(source):
            slips += [self.failed_try] * 4
        elif re.match(r"%.* (update|patch|set) ", source) and _NUMBER.search(source):
            slips += [self.wrong_value] * 4
        if _TAKES_CONTAINER.match(source):
            slips += [self.paste_id] * 2
        return slips

    def typo(self):
        source = self.step.source
        typo = re.sub(r"^(%+\w+ )(\w)(\w)", r"\1\3\2", source)
        self.enter(typo if typo != source else f"x{source}")
        self.enter(source)

    def wrong_answer(self):
        self.enter(f'{self.step.source.partition(",")[0]}, "42")')
        self.enter(self.step.source)

    def wrong_value(self):
        self.enter(self.with_wrong_number(self.step.source)[0])
        self.enter(self.step.source)

    def failed_try(self):
        """Create the object wrongly, perhaps run into its name, remove it, and do it right."""
        source = self.step.source
        attempt = re.sub(
            r" (-e|-v|--tmpfs|--cap-add|--network) \S+| --internal", "", source, count=1
        )
        self.enter(attempt)
        if name := re.match(r"%docker create --name (\S+)", attempt):
            self.enter(f"%docker start {name[1]}")
        if self.random.random() < 0.4:
            self.enter(source)
        self.enter(self.removal(source))
        self.enter(source)

    def run_twice(self):
        self.enter(self.step.source)
        self.enter(self.step.source)

    def later_step_first(self):
        """Try a step of a later cell, which may fail for lack of this one."""
        later = [s for s in self.steps[self.index + 1 :][:4] if not _WAITS.search(s.source)]
        if later := [
            s for s in later if not s.is_given and not s.source.startswith("%%writefile -a")
        ]:
            self.enter(self.random.choice(later).source)
        self.give(self.step)

    def paste_id(self):
        listing = self.enter("%docker ps -a --format '{{.Names}} {{.ID}}'")
        ids = dict(re.findall(r"(?m)^(\S+) ([0-9a-f]{12})$", listing))
        words = self.step.source.split(" ")
        if positions := [index for index, word in enumerate(words) if word in ids]:
            words[positions[0]] = ids[words[positions[0]]][: self.random.choice((4, 12))]
        self.enter(" ".join(words))

    def interrupt_and_retry(self):
        self.enter(self.step.source, interrupt_after_s=self.random.uniform(0.02, 0.6))
        self.enter(self.step.source)

    def interrupt_after_work(self):
        """Stop a cell that has done the step and then waits, before it would spoil the result."""
        source = self.step.source
        if source.startswith("%%") or _WAITS.search(source):
            self.enter(source)
            source = ""
        spoiler = self.removal(source) or 'answer("evidence", "spoiled")'
        self.enter_in_cell(f"{source}\nimport time\ntime.sleep(5)\n{spoiler}".strip(), 2)

    def enter_in_cell(self, source, interrupt_after_s=None):
        self.define_lost_names(source)
        self.last_cell = self.workplace.add_cell(self.last_cell, source)
        self.workplace.run(self.last_cell, interrupt_after_s=interrupt_after_s)

    def with_wrong_number(self, text):
        """Return text with one wrong number, and the sed script that corrects it."""
        if not (numbers := list(_NUMBER.finditer(text))):
            return f"{text}oops\n", "$d"
        number = self.random.choice(numbers)
        # Run twice, s/808/8080/ spoils the file again.
        wrong = number[0][:-1] or str(int(number[0]) + 1)
        line = text.count("\n", 0, number.start()) + 1
        draft = text[: number.start()] + wrong + text[number.end() :]
        return draft, f"{line}s/{wrong}/{number[0]}/"

    def try_draft(self):
        """Write the file wrongly and use it. Return its right text, and a sed script for that."""
        name = self.step.file
        text = self.step.text_after(self.workplace.read(name))
        draft, script = self.with_wrong_number(text)
        if self.place == "terminal":
            self.workplace.edit(name, draft)
        else:
            self.enter(f"%%writefile {name}\n{draft}")
        for user in self.steps[self.index + 1 :][:1]:
            if user.file or _WAITS.search(user.source) or _ONLY_SHOWS.match(user.source):
                continue
            if user.is_given:
                self.run(self.workplace.cell(user.cell_id))
                continue
            self.enter(user.source)
            if removal := self.removal(user.source):
                self.enter(removal)
        return text, script

    def wrong_draft(self):
        text, _ = self.try_draft()
        if self.random.random() < 0.5:
            self.workplace.edit(self.step.file, text)
        else:
            self.enter(f"%%writefile {self.step.file}\n{text}")

    def sed_after_draft(self):
        _, script = self.try_draft()
        self.change_place()
        self.enter(f"!sed -i '{script}' {self.step.file}")

    def later_edit(self):
        """Write this file, and then change or delete one that has been used already."""
        self.give(self.step)
        self.spoil_used_file()

    # Accidents between two steps

    def accidents(self):
        return [
            *[self.restart_kernel, self.rerun_cell] * 3,
            *[self.kill_kernel, self.stray_object, self.interrupt_foreground] * 2,
            self.spoil_used_file,
            self.early_check,
            self.stop_lab,
            *[self.start_over] * (self.index < len(self.steps) / 2),
        ]

    def restart_kernel(self, *, is_crash=False):
        self.names_lost |= self.workplace.names().keys()
        self.workplace.restart_kernel(is_crash=is_crash)
        if self.random.random() < 0.5:  # labkit restores what these cells define
            for step in self.steps[:2]:
                self.run_given(step)

    def kill_kernel(self):
        self.restart_kernel(is_crash=True)

    def stop_lab(self):
        """Stop for the day, and come back."""
        self.enter_in_cell("%lab down")
        self.workplace.delete_cell(self.last_cell)
        self.last_cell = self.workplace.cell(self.step.cell_id)
        self.workplace.close_terminal()
        self.restart_kernel()

    def start_over(self):
        """Press Start again, and take the steps so far once more."""
        self.workplace.press("%lab again")
        for step in self.steps[: self.index + 1]:
            if step.is_given:
                self.run_given(step)
            else:
                self.give(step)

    def rerun_cell(self):
        cells = [cell for cell in self.cells_run if not _WAITS.search(cell.source)]
        self.run(self.random.choice(cells))

    def stray_object(self):
        kind = "kubectl create configmap" if self.has_cluster else "docker volume create"
        removal = "kubectl delete configmap" if self.has_cluster else "docker volume rm"
        self.enter(f"%{kind} stray")
        self.change_place()
        if self.random.random() < 0.7:
            self.enter(f"%{removal} stray")

    def interrupt_foreground(self):
        """Start a command that never ends."""
        command = "%kubectl get pods --watch" if self.has_cluster else "%docker events"
        if not self.has_cluster and any("busybox:1.38" in step.source for step in self.steps):
            command = "%docker run --init --name stuck busybox:1.38 sleep 1d"
        self.enter(command, interrupt_after_s=1.5)
        for cell in [cell for cell in self.cells_run if cell.source == command]:
            self.cells_run.remove(cell)
            if self.random.random() < 0.8:  # left there, it takes a cell's whole time limit
                cell.source = ""
        if "stuck" in command:
            self.enter("%docker rm -f stuck")

    def spoil_used_file(self):
        used = {step.file for step in self.steps[: self.index]} - {"", self.step.file}
        later = " ".join(step.source for step in self.steps[self.index + 1 :])
        if not (names := sorted(name for name in used if name.split("/")[0] not in later)):
            self.workplace.edit("notes.txt", f"I got as far as step {self.index}.\n")
        elif self.random.random() < 0.3:
            self.enter(f"!rm {self.random.choice(names)}")
        else:
            name = self.random.choice(names)
            self.workplace.edit(name, self.with_wrong_number(self.workplace.read(name))[0])

    def early_check(self):
        self.workplace.press(self.random.choice(["%check", "%hint"]))

    # A second start of the incident

    def false_start(self):
        """Damage the incident, and start it again."""
        drill = self.step.incident
        for source in split(*script_cells(drill, FALSE_STARTS[drill.incident.name])):
            if not re.search(r"<\w+>", source):  # it names what only another variant has
                self.enter(source)
        self.start_incident_again()

    def repair_twice(self):
        self.habits["repair_twice"] += 1
        self.start_incident_again()
        for step in self.steps[: self.index + 1]:
            if step.incident is self.step.incident:
                self.give(step)

    def start_incident_again(self):
        command = f"%lab drill incident {self.step.incident.incident.name} --again"
        if self.random.random() < 0.5:
            self.workplace.press(command)
        else:
            self.enter(command)
        self.change_place()
