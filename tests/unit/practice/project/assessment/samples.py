"""An assessment with each outcome, whose application has answered with markup."""

from labkit.practice.project.assessment.results import (
    Assessment,
    Harm,
    Observation,
    Picture,
    Place,
    Result,
)

MARKUP = '<img src=x onerror="document.title=1"> `<b>bold</b>` </pre><script>alert(1)</script>'
SVG = '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 9 1"><script>alert(1)</script></svg>'


def result(outcome, title, **fields):
    return Result(
        area=fields.pop("area", "Compose"), name=title, title=title, outcome=outcome, **fields
    )


def assessment(*results):
    return Assessment(
        name="shop", version="1a2b3c4", earlier="", started_at=0, seconds=90, results=list(results)
    )


BROKEN = assessment(
    result("passed", "It builds", area="Image", picture=Picture(SVG, MARKUP), gaps=[MARKUP]),
    result("failed", "It is not root", area="Image", harm=Harm.EXPOSURE, chapter="05"),
    result(
        "failed",
        "The writes survive",
        harm=Harm.DATA,
        chapter="09",
        observations=[Observation(MARKUP, MARKUP), Observation("two lines", f"one\n{MARKUP}")],
        hints=[MARKUP],
        places=[Place(f"{MARKUP}.yaml", 12, MARKUP)],
        log=MARKUP,
        picture=Picture(SVG, MARKUP),
    ),
    result("undecided", "It restarts", reason=MARKUP),
    result("untested", "It can be released", area="Release", reason=MARKUP),
)
