"""Rosters in the formats of Moodle, Canvas and Brightspace ("The roster" in docs/gradebook.md)."""

import pytest

from labkit.instructor.gradebook.lms.roster import fold
from tests.unit.instructor.gradebook.test_grade_sheets import roster

FRENCH = """\
Identifiant,Nom complet,Adresse de courriel,Statut,Note,Note maximale,La note peut être modifiée
Participant1,Ada Quill,ada@example.edu,Brouillon (non remis),,"20,00",Oui
Participant2,Brouillon Reed,bo@example.edu,Remis - en retard de 2 heures,,"20,00",Oui
"""


def test_a_translated_worksheet_is_read_by_its_content():
    people = [person.origin for person in roster(FRENCH).people]
    assert [(p.id, p.name, p.email, p.is_draft, p.late) for p in people] == [
        ("1", "Ada Quill", "ada@example.edu", True, ""),
        ("2", "Brouillon Reed", "bo@example.edu", False, "en retard de 2 heures"),
    ]


def test_a_user_name_that_looks_like_an_address_is_not_the_email():
    (ada,) = roster(
        "Identifier,Full name,Username,Email address,Grade,Maximum grade\n"
        "Participant 1,Ada Quill,aq@campus,ada@example.edu,,10.00\n"
    ).people
    assert (ada.origin.login, ada.origin.email) == ("aq@campus", "ada@example.edu")
    assert ada.origin.feedback_prefix == "Ada Quill_1_assignsubmission_file/"


def test_with_blind_marking_a_student_is_called_as_in_the_download():
    (person,) = roster("Identifier,Status,Grade,Maximum grade\nParticipant 5102,,,10.00\n").people
    assert person.label == "Participant_5102"


def test_canvas_gradebook_is_recognised_without_its_row_of_points():
    sheet = roster('Student,ID,SIS Login ID,Section\n"Quill, Ada",4101,aquill,Lab A\n')
    assert (sheet.platform, sheet.people[0].label) == ("canvas", "quillada_4101")


def test_brightspaces_export_is_read():
    (ada,) = roster(
        "OrgDefinedId,Last Name,First Name,End-of-Line Indicator\n#0123,Quill,Ada,#"
    ).people
    assert (ada.origin.id, ada.origin.name) == ("0123", "Quill, Ada")


def test_a_title_above_the_header_is_no_student():
    sheet = roster("Student;\nname;email\nAda Quill;ada@example.edu\n")
    assert [person.origin.email for person in sheet.people] == ["ada@example.edu"]


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [("José García", "jose garcia", True), ("कमल", "कमला", False), ("かき", "がき", False)],
)
def test_names_are_compared_without_accents_only_on_latin_letters(first, second, is_same):
    assert (fold(first) == fold(second)) is is_same
