"""A translation of chapter 02 and its exercise into German, which leaves no English text."""

import json
import re
from pathlib import Path

from labkit.records.course.markup import source_of, without_marks

HEADINGS = {
    r"02 · .*": "02 · Der Lebenslauf eines Containers",
    r"Exercise 02 · .*": "Übung 02 · Container untersuchen, entfernen und reparieren",
    r"(\d)\. .*\(optional\)": r"\1. Für Neugierige (freiwillig)",
    r"(\d)\. .*": r"\1. Ein Teil des Kapitels",
    r"Level 1.*": "Erste Stufe",
    r"Level 2.*": "Zweite Stufe",
    r"Level 3.*": "Dritte Stufe",
    r"Diagnose: .*": "Fehlersuche",
    r"Task: .*": "Eine Aufgabe",
    r".*": "Ein Abschnitt",
}
CHOICES = {
    "it-waits-forever": "er wartet ewig",
    "it-exits-immediately": "er endet sofort",
    "the-shell-exits-immediately": "die Shell endet sofort",
    "you-get-a-prompt": "eine Eingabeaufforderung erscheint",
    "the-container-stops": "der Container hält an",
    "yes": "ja",
    "no": "nein",
    "less-than-a-second": "weniger als eine Sekunde",
    "about-ten-seconds": "etwa zehn Sekunden",
    "one-day": "einen Tag",
    "it-crashes-soon-after-its-start": "es stürzt bald nach dem Start ab",
    "it-does-not-receive-the-signal": "das Signal erreicht es nicht",
    "it-needs-more-than-two-seconds": "es braucht länger als zwei Sekunden",
}
_CHOICE = re.compile(r"(?m)^- (\[x\] )?.* (\{#([^ }]+).*\})$")


def translate(notebook: Path) -> None:
    """Replace a notebook's text, questions and captions, and reverse the order of its choices."""
    document = json.loads(notebook.read_text(encoding="utf-8"))
    for position, cell in enumerate(document["cells"], 1):
        source = source_of(cell)
        if cell["cell_type"] == "markdown":
            cell["source"] = _text(source, position)
        elif without_marks(source).startswith(("%%ask", "%%why")):
            cell["source"] = _question(source, position)
        else:
            cell["source"] = re.sub(r"(?m)^# Task \S+.*", "# Deine Lösung", source)
    notebook.write_text(json.dumps(document, ensure_ascii=False), encoding="utf-8")


def _text(source: str, position: int) -> str:
    """Return the headings in German, and one sentence in place of the paragraphs."""
    blocks = []
    for depth, heading in re.findall(r"(?m)^(#+) (.*)", source):
        match = next(filter(None, (re.fullmatch(pattern, heading) for pattern in HEADINGS)))
        blocks.append(f"{depth} {match.expand(HEADINGS[match.re.pattern])}")
    blocks.insert(1, f"Hier erklärt Zelle {position} auf Deutsch, worum es geht.")
    return "\n\n".join(blocks)


def _question(source: str, position: int) -> str:
    lines = re.findall(r"(?m)^(?:#\||%%).*", source)
    is_why = "%%why" in lines
    lines.append(f"Woran liegt das in Zelle {position}?" if is_why else "Was geschieht wohl?")
    for number, (tick, names, name) in reversed(list(enumerate(_CHOICE.findall(source), 1))):
        lines.append(f"- {tick}{CHOICES.get(name, f'Möglichkeit {number}')} {names}")
        if is_why:
            lines.append(f"  Das spricht für oder gegen Möglichkeit {number}.")
    return "\n".join(lines)
