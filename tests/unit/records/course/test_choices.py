"""A choice has a name, which stays when its words change."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.records.course.choices import name_choices, with_names, without_names, written_names
from labkit.records.course.markup import read_marks


def names_in(question):
    written = written_names(question)
    return name_choices(written, written)


@pytest.mark.parametrize(
    ("words", "name"),
    [
        ("only Ben", "only-ben"),
        ("the host's `eth0`", "the-hosts-eth0"),
        ("/app", "/app"),
        ("-1", "-1"),
        ("a file is not in the image", "a-file-is-453a"),
    ],
)
def test_default_names_never_change_because_answers_are_stored_under_them(words, name):
    assert with_names(f"- {words}") == f"- {words} {{#{name}}}"


@pytest.mark.parametrize(
    "choices",
    [
        ("-p 80", "-P 80"),
        ("1", "-1", "1.0", "1 0"),
        ("< >", "> <", "/", "{}", "{{.Id}}"),
        ("no", "no server", "No"),
        ("只有 Ben", "echo ${#x}", "a {# comment #}"),
    ],
)
def test_similar_choices_stay_apart_when_they_are_named_and_reworded(choices):
    question = "%%ask\r\nWhich?\r\n" + "".join(f"- {words}  \r\n" for words in choices)
    named = with_names(question)
    assert without_names(named) == question
    assert with_names(named) == named
    own = [names[0] for names in written_names(named).values()]
    reworded = names_in("".join(f"- Wahl {n} {{#{name}}}\n" for n, name in enumerate(own)))
    for number, words in enumerate(choices):
        assert reworded.words_of(words) == reworded.chosen(words) == f"Wahl {number}"


def test_a_name_counts_before_the_words_of_another_choice():
    names = names_in("- yes {#no}\n- no {#yes}")
    assert (names.words_of("yes"), names.chosen("yes")) == ("no", "no")


def test_a_choice_that_is_named_later_keeps_its_answers_but_a_check_must_use_the_name():
    names = names_in("- only Ben {#ben}\n- both")
    assert names.chosen("only Ben") == names.chosen("only-ben") == "only Ben"
    assert names.words_of("only Ben") is None


def test_a_second_name_brings_the_answers_to_an_earlier_choice():
    names = names_in("- only Ben {#ben #just-him}\n- both")
    assert (names.chosen("just him"), names.name_of("only Ben")) == ("only Ben", "ben")


@pytest.mark.parametrize("stored", ["something else", "", ["damaged"], None])
def test_any_other_answer_means_no_choice(stored):
    assert names_in("- /\n- only Ben").chosen(stored) is None


def test_two_choices_cannot_have_one_name():
    cell = {"cell_type": "code", "source": "%%ask\nWho?\n- Ada {#guest}\n- Ben {#guest}"}
    with pytest.raises(InvalidParameter, match=r"cell 1: two choices have the name \{#guest\}"):
        read_marks({"cells": [cell]})
