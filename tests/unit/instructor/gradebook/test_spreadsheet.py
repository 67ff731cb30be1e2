"""What `labkit grade` hands to a spreadsheet: text stays text, numbers are numbers."""

import io
import zipfile
from xml.etree import ElementTree

from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.spreadsheet import spreadsheet
from labkit.instructor.gradebook.tables import Gradebook
from tests.unit.instructor.gradebook.test_gradebook import result
from tests.unit.instructor.gradebook.test_upgrade import store

MAIN = "{http://schemas.openxmlformats.org/spreadsheetml/2006/main}"


def cells(content):
    """Values by place, as a program reads them."""
    with zipfile.ZipFile(io.BytesIO(content)) as file:
        for name in file.namelist():
            ElementTree.fromstring(file.read(name))
        sheet = ElementTree.fromstring(file.read("xl/worksheets/sheet1.xml"))
        texts = ElementTree.fromstring(file.read("xl/sharedStrings.xml"))
    values = {}
    for cell in sheet.iter(f"{MAIN}c"):
        assert cell.find(f"{MAIN}f") is None
        number = float("".join(cell.itertext()))
        is_text = cell.get("t") == "s"
        values[cell.get("r")] = "".join(texts[int(number)].itertext()) if is_text else number
    return values


def test_names_of_all_languages_and_formulas_are_text():
    names = ["José García", "李 小龍", "=1+1", "a<b & c", "bell \x07", "😀"]
    values = cells(spreadsheet("CS: 101/2", ["student"], [[name] for name in names]))
    assert [values[f"A{row}"] for row in range(2, 8)] == [*names[:4], "bell �", "😀"]


def test_columns_beyond_z_have_two_letters_and_none_is_an_empty_cell():
    values = cells(spreadsheet("t", [str(n) for n in range(28)], [[0.5] * 27 + [None]]))
    assert (values["AA2"], values["AB1"]) == (0.5, "27")
    assert "AB2" not in values


def test_a_class_has_a_row_each_with_the_points_of_every_check(tmp_path):
    unread = result(student="Zoë", status="unreadable", score=None, report=None, reason="cut short")
    path = Gradebook(tmp_path, "Walls").write_spreadsheet([unread, result()])
    values = cells(path.read_bytes())
    first = [values.get(f"{letter}1") for letter in "ABCDEFG"]
    assert first == ["student", "score", "max", "status", "reason", "open <i>", "COVERT"]
    assert [values.get(f"{letter}2") for letter in "ABCDEFG"] == [
        *("ann", 1.5, 4, "partial", "some checks do not hold", 0, 0)
    ]
    assert [values.get(f"{letter}3") for letter in "ABEF"] == ["Zoë", None, "cut short", None]


def test_a_table_that_was_corrected_by_hand_stays(tmp_path):
    Gradebook(tmp_path, "Walls").write_spreadsheet([result()])
    path = tmp_path / "grades.xlsx"
    path.write_bytes(b"mine")
    beside = Gradebook(tmp_path, "Walls").write_spreadsheet([result()])
    assert (path.read_bytes(), beside.name) == (b"mine", "grades.new.xlsx")


def test_checks_with_the_same_title_have_a_column_each(tmp_path):
    report = {"checks": [{"title": "runs", "score": score} for score in (1, 2)]}
    path = Gradebook(tmp_path, "Walls").write_spreadsheet([result(report=report)])
    values = cells(path.read_bytes())
    assert [values[name] for name in ("F1", "G1", "F2", "G2")] == ["runs", "runs (2)", 1, 2]


def test_a_spreadsheet_from_before_the_digests_is_replaced(tmp_path):
    store(tmp_path)
    (tmp_path / "grades.xlsx").write_bytes(b"as an earlier version wrote it")
    GradeDirectory(tmp_path)
    assert Gradebook(tmp_path, "Walls").write_spreadsheet([result()]).name == "grades.xlsx"


def test_the_headings_stay_in_view_and_filter_and_names_fit_their_column():
    name = "Maria de los Angeles Fernandez"
    with zipfile.ZipFile(io.BytesIO(spreadsheet("t", ["student", "score"], [[name, 1]]))) as file:
        sheet = ElementTree.fromstring(file.read("xl/worksheets/sheet1.xml"))
    assert sheet.find(f".//{MAIN}pane[@state='frozen']").get("ySplit") == "1"
    assert sheet.find(f"{MAIN}autoFilter").get("ref") == "A1:B2"
    assert float(sheet.find(f".//{MAIN}col").get("width")) >= len(name)
