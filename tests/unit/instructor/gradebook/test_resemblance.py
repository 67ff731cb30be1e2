"""Similarity finds the copies in a large class, and little else."""

from random import Random

import pytest

from labkit.grading.reports.result import Result
from labkit.instructor.gradebook.resemblance import similar_pairs, solution_pairs

pytestmark = pytest.mark.long

SOLUTION = """\
ports = {"http": 80, "https": 443, "ssh": 22, "domain": 53}
plain = [name for name in sorted(ports) if not name.endswith("s")]
answer("port", max(ports[name] for name in plain))"""
FLAGS = ("-d", "--name web", "-p 8080:80", "-e MODE=live", "-v data:/data", "--network back")
LOOKS = ("ps -a", "logs web", "volume ls", "inspect web", "exec web ls /data", "network ls")


def results(codes):
    return [
        Result(
            student=str(number),
            exercise="quiz",
            status="ok",
            reason="",
            score=1.0,
            max=1.0,
            attempt="",
            seconds=0.0,
            fingerprint="",
            code=code,
        )
        for number, code in enumerate(codes)
    ]


def honest(random):
    lines = ["%docker volume create data", "%docker network create back"]
    for image in ("nginx", "redis:7", "busybox sleep 1d"):
        lines.append(f"%docker run {' '.join(random.sample(FLAGS, len(FLAGS)))} {image}")
        lines += [f"%docker {look}" for look in random.sample(LOOKS, random.randint(1, 3))]
    return "\n".join(lines)


def names(pairs):
    return [[result.student for result in pair.results] for pair in pairs]


def test_a_class_of_300_shows_its_padded_copies_and_no_honest_pair():
    random = Random(1)
    codes = [honest(random) for _ in range(300)]
    codes[7] = f"{codes[3]}\n{honest(random)}"
    codes[9] = SOLUTION.replace("plain", "mine") + "\nprint(mine)"
    assert names(similar_pairs(results(codes))) == [["3", "7"]]
    (pair,) = solution_pairs(results(codes), [SOLUTION], "")
    assert (pair.results[0].student, pair.lines) == ("9", ({0, 1, 2}, {0, 1, 2}))


def test_a_group_of_copies_names_everyone_without_every_combination():
    random = Random(2)
    pairs = similar_pairs(results([SOLUTION] * 20 + [honest(random) for _ in range(280)]))
    assert names(pairs) == [["0", str(number)] for number in range(1, 20)]


def test_a_line_that_everyone_wrote_is_not_highlighted_beside_a_copy():
    usual = "%docker exec audit cat /audit/orders"
    (pair,) = similar_pairs(results([f"{usual}\n{SOLUTION}"] * 2 + [usual] * 3))
    assert pair.lines == ({1, 2, 3}, {1, 2, 3})


def test_given_code_short_answers_and_the_majoritys_code_are_no_evidence():
    completed = results([f"{SOLUTION}\nprint(1)", f"{SOLUTION}\nprint(2)"])
    assert similar_pairs(completed)
    assert similar_pairs(completed, SOLUTION) == []
    assert solution_pairs(completed, [SOLUTION], SOLUTION) == []
    for codes in (['answer("port", 80)'] * 2, [SOLUTION] * 4 + ["x = 1"]):
        assert similar_pairs(results(codes)) == solution_pairs(results(codes), codes[:1], "") == []
