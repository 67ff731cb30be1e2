"""The Dockerfile builder: parse, plan, check the cache, run and commit.

`dockerfile` parses the text into typed instructions and expands variables. `build` runs a whole
build, `plan` selects its stages, and `stage` runs one of them (with `run_step` and `copy_step`).
`cache` holds Docker's rules for "Using cache". `ports` declares what a build acts through; the
container engine provides the real RUN.

Instructions have BuildKit's effect. `POST /build` has the progress lines, history entries and cache
rules of the classic builder. buildx and labkit's own client get BuildKit's (`buildkit_build` and
`buildkit_stage`).
"""

from __future__ import annotations
