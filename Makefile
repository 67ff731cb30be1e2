# labkit: `make lab` opens the course, `make test` proves it. Everything lands in .venv and build/.

PYTHON ?= python3
VENV   := .venv
BIN    := $(VENV)/bin
# tests/plugins/workers.py derives the number from the cores.
WORKERS ?= auto
SEEDS ?= 1000
TIERS ?= quick long
# Python and the C compiler are the machine's, and each version has new warnings, so only CI fails on them.
WERROR ?= OFF
# What an installation copies away from here, so that a change needs a new one.
INSTALLED := $(shell find native labkit/jupyter/labextension labkit/jupyter/server/*.json labkit/jupyter/magics/_ipython_startup.py -type f 2>/dev/null)
# Many images set this variable. With it, every process that a test starts compiles labkit again.
unexport PYTHONDONTWRITEBYTECODE
BIOME := npm exec --yes --prefer-offline -- @biomejs/biome@2.6.11
TSC := npm exec --yes --prefer-offline --package typescript@7.1.2 -- tsc
NODE_TESTS := node --test --test-reporter=dot tests/javascript/*.test.mjs
BIOME_SKIPPED := echo "Skipped the JavaScript's linter, type check and unit tests: npm is not installed."
LINTED := labkit tests exercises notebooks binder docs
PYTEST := $(BIN)/python -m pytest
PARALLEL = $(PYTEST) -n $(WORKERS) --dist loadfile -q -rfE $(ARGS)
# Only .ci/run retries: some of its tests run five nodes on cores that other tests use too.
# A test that passes only when retried is listed by name, and is a bug.
ifdef RETRY_FAILED
RETRY := || { test $$? = 1 && echo "Retrying the failed tests, one at a time." && $(PYTEST) -q -rfE --retry --maxfail=3 --last-failed --last-failed-no-failures none; }
endif
# Runs a command behind the mock Docker Hub, which needs root; other users test with stand-ins.
# Each worker has labs of its own to fill, so the rate limit is lifted.
ONLINE := $(if $(filter 0,$(shell id -u)),$(BIN)/python -m tests.online --pull-limit 10000)
export ONLINE_CACHE ?= $(abspath build/online)

# constraints.txt holds the version of everything that these targets install, so that they bring in a
# year what was tried today; the package itself keeps ranges. After a change of the dependencies in
# pyproject.toml, and whenever newer versions are wanted: `make lock`, then `make test`.
LOCK := constraints.txt
# pip reads the first name for what it installs (up to 25.2 also for what it builds with), the second
# for what it builds with.
PIP_INSTALL := PIP_CONSTRAINT=$(LOCK) PIP_BUILD_CONSTRAINT=$(LOCK) $(BIN)/python -m pip install --quiet --disable-pip-version-check

CHECK_PYTHON := $(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' || { echo "labkit needs Python 3.11 or newer; $(PYTHON) is $$($(PYTHON) -V). Name another: make lab PYTHON=python3.12" >&2; exit 1; }
# `labkit setup` needs only the standard library, so it can run before the installation.
SETUP := $(PYTHON) -B -m labkit.cli setup
IS_CONFINED := $(PYTHON) -B -c 'import sys; from labkit.base.packages.uml_installation import is_confined; sys.exit(not is_confined())' 2>/dev/null

.DEFAULT_GOAL := help
.PHONY: coverage setup test-online test-readme test-rootless test-rootless-uml dist site screenshots test-platforms packages-platforms
.PHONY: online-images test-long-tier test-every-part test-in-one-run
.PHONY: help lab test test-release diff-docker test-unit test-host test-browser test-vm sim check format bench lock packages packages-test packages-long packages-browser packages-vm packages-kernel modules kernel kernel-wheel clean

help: # list the main targets, whose comments start with two number signs
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

packages: # the OS packages: as root installs them, otherwise prints the one line to run
	@$(CHECK_PYTHON)
	@$(PYTHON) -B -m labkit.setup.packages labkit/setup/apt.txt

packages-test: packages
	@$(PYTHON) -B -m labkit.setup.packages tests/apt.txt

packages-long: packages-test
	@$(PYTHON) -B -m labkit.setup.packages tests/apt-long.txt

packages-browser: packages
	@$(PYTHON) -B -m labkit.setup.packages tests/browser/apt.txt

packages-platforms: packages-long
	@$(PYTHON) -B -m labkit.setup.packages tests/platforms/apt.txt

packages-vm:
	@$(PYTHON) -B -m labkit.setup.packages tests/vm/apt.txt

packages-kernel: $(VENV)/bin/python
	@$(BIN)/python -B -m labkit.setup.packages native/kernel/apt.txt --unpack
	@$(BIN)/python -B -m labkit.setup.kernel_source

$(VENV)/bin/python:
	@$(CHECK_PYTHON)
	@$(PYTHON) -m venv $(VENV) || { rm -rf $(VENV); echo "python3-venv is missing: make setup" >&2; exit 1; }

# One stamp for each extra of pyproject.toml, so that a student's installation stays small.
# `dev` includes the other two.
$(VENV)/.lab $(VENV)/.dev $(VENV)/.site: $(VENV)/.%: pyproject.toml $(LOCK) $(INSTALLED)
	@$(CHECK_PYTHON)
	@$(PYTHON) -B -m labkit.setup.environment $(VENV) $* $(INSTALL_OPTIONS)
	@touch $@ $(VENV)/.lab $(if $(filter dev,$*),$(VENV)/.site)

lock: $(VENV)/bin/python # renew constraints.txt: the newest versions that pyproject.toml allows
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --upgrade uv
	$(BIN)/uv pip compile --quiet --upgrade --universal --python-version 3.11 --all-extras --group core \
		--no-header --no-annotate --output-file $(LOCK) pyproject.toml

# Root's own lab needs only packages, which every target installs without asking.
setup: ## list what this machine lacks for your lab, and with your consent add it; ARGS=--print or --undo
	@$(CHECK_PYTHON)
	@$(SETUP) $(if $(filter 0,$(shell id -u)$(SUDO_USER)$(ARGS)),--yes) $(ARGS)

# An ordinary user is asked once; later, the start page names what is still missing. In an ordinary
# container the lab runs in its own kernel, which needs nothing from root.
build/.setup-offered:
	@$(CHECK_PYTHON)
	@$(IS_CONFINED) || $(SETUP) || echo 'labkit: going on without that; `make setup` offers it again, and `make setup ARGS=--print` prints it.'
	@mkdir -p build && touch $@

# For root, a first installation gets the OS packages at the same time, and leaves none to `packages`.
lab: $(if $(filter 0,$(shell id -u)),,build/.setup-offered) ## set up everything and open JupyterLab on the course
	@$(MAKE) --no-print-directory --silent --jobs=1 $(VENV)/.lab $(if $(filter 0,$(shell id -u)),packages INSTALL_OPTIONS=--os-packages)
	@$(BIN)/python -B -m labkit.setup.own_kernel
	@if [ -n "$$(find native/kernel -type f -newer $(KERNEL) 2>/dev/null)" ]; then $(MAKE) --no-print-directory kernel \
		|| echo "labkit: going on with the kernel that was built before"; fi
	@$(BIN)/labkit lab

# Beside the environment that labkit is installed in, where labkit looks for it.
KERNEL ?= $(VENV)/lib/labkit/linux

modules: packages $(VENV)/.lab ## Debian's User-Mode Linux with its network modules, as make lab sets it up in a container
	@$(BIN)/python -B -m labkit.setup.own_kernel --wait

kernel: packages-kernel ## a faster kernel of the lab's own, for machines that allow no containers
	@JOBS=$$($(BIN)/python -B -c 'from labkit.base.linux.available_memory import compiler_jobs; print(compiler_jobs())') \
		UNPACKED="$(abspath $(VENV))/lib/labkit/packages" native/kernel/build build/kernel $(KERNEL)
	@echo 'labkit: a running lab changes to it with `labkit down && labkit up`, and keeps its data.'

kernel-wheel: kernel # the same as a wheel in dist/, for machines that cannot build it
	@$(PYTHON) native/kernel/wheel.py $(KERNEL) build/kernel dist

test: packages-test $(VENV)/.dev ## a few minutes: most unit tests, and each main feature once with real containers
	@$(PARALLEL) --tier quick $(if $(filter ON,$(WERROR)),,-W default); status=$$?; \
	echo 'Not run: linters and types (make check), the longer tests and the browser (.ci/run),'; \
	echo 'every lesson (make test-release), the real Docker and other platforms (make test-every-part). See docs/testing.md.'; \
	exit $$status

online-images: packages-long $(VENV)/.dev # as root: build the mock Docker Hub's images now, and not during a test
	$(ONLINE) true

test-long-tier: online-images # what CI runs after the quick tier, apart from the browser
	$(PARALLEL) --cache-clear --tier long -m "not online" --ignore=tests/browser $(RETRY)
	$(ONLINE) sh -c '$(PARALLEL) --cache-clear --tier long -m online tests/notebooks $(RETRY)'

test-release: packages-long $(VENV)/.peers ## as root: the parts of test-every-part that a release must pass
	@$(BIN)/python -m tests.tools.run_parts --release $(PARTS)

test-every-part: packages-long $(VENV)/.peers ## hours, as root: every test, in parts that resume; PARTS="wire drills-2" selects, PARTS=--list lists
	@$(BIN)/python -m tests.tools.run_parts $(PARTS)

$(VENV)/.peers: $(VENV)/.dev
	$(PIP_INSTALL) distributed nbgrader
	@touch $@

# The learner's brief walk through each chapter is contained in the thorough one.
test-in-one-run: packages-long packages-browser check # all tiers in one run, skipping what the machine lacks
	$(PARALLEL) --ignore=tests/platforms \
		--deselect tests/notebooks/test_learners_copy.py::test_a_learner_works_through_a_chapter

test-rootless: packages-long # chapters, solutions, rehearsals and drills as an ordinary user; ITEMS="chapter:03 rehearsal:07" selects
	$(if $(filter 0,$(shell id -u)),$(PYTHON) tests/rootless/as_user.py --downloads python,$(MAKE) $(VENV)/.dev && $(BIN)/python) -m tests.rootless.course $(ITEMS)
	$(if $(filter 0,$(shell id -u)),$(PYTHON) tests/rootless/as_user.py --mock-network python -m tests.rootless.outbound)
	$(if $(filter 0,$(shell id -u)),$(PYTHON) tests/rootless/as_user.py --online sh tests/rootless/late_network.sh)

test-online: packages-long # as root: the course as an ordinary user behind a mock Docker Hub, with pulls and bytes; ITEMS selects
	$(PYTHON) tests/rootless/as_user.py --online --path "$(PROGRAMS)" python -m tests.rootless.course $(or $(ITEMS),chapter rehearsal milestone)

test-readme: packages-long $(VENV)/.dev # as root: README's commands in a new clone, on four machines; ARGS='-k container-user' selects
	$(PYTEST) -q tests/readme $(ARGS)

test-rootless-uml: packages-long # test-rootless on cgroup v2, in User-Mode Linux, as root; items with DNS or a cluster need `make kernel`
	$(if $(wildcard $(KERNEL)),LABKIT_LINUX=$(abspath $(KERNEL))) $(PYTHON) tests/rootless/as_user.py --cgroup-v2 --downloads python -m tests.rootless.course $(ITEMS)

# Tracing slows every process, so a test may fail on a deadline here; the report is made anyway.
coverage: packages-long $(VENV)/.dev # lines and branches that TIERS reach, in every process; pages in build/coverage/html
	rm -rf build/coverage
	-for tier in $(TIERS); do COVERAGE_PROCESS_START=$(abspath pyproject.toml) COVERAGE_DIRECTORY=$(abspath build/coverage) \
		$(PARALLEL) --tier $$tier --ignore=tests/browser; done
	$(BIN)/coverage combine --quiet
	$(BIN)/coverage html --quiet --directory build/coverage/html
	$(BIN)/coverage json --quiet -o build/coverage/report.json
	$(BIN)/python -m tests.tools.coverage_summary build/coverage/report.json

test-unit: $(VENV)/.dev # the tests that need no privilege and no daemon
	$(PYTEST) -n $(WORKERS) tests/unit

test-host: $(VENV)/.dev # real containers: isolation, engine, escapes, wire
	$(PARALLEL) tests/system tests/escape tests/wire

test-browser: packages-browser $(VENV)/.dev # JupyterLab in headless Chromium; screenshots land in artifacts/
	$(PARALLEL) --cache-clear --tier long tests/browser $(RETRY)

test-vm: packages-vm $(VENV)/.dev # what only Debian's own kernel can prove, under QEMU: IPsec, cgroup v2, AppArmor, systemd
	$(BIN)/python tests/vm/run.py

test-platforms: packages-platforms $(VENV)/.dev # other compilers, Pythons, dependency versions and the image; needs micromamba
	$(PYTEST) -m platforms tests/platforms

dist: $(VENV)/bin/python # an sdist and, built from it, a manylinux abi3 wheel, in dist/
	$(PIP_INSTALL) auditwheel build patchelf
	rm -rf build/dist
	PIP_CONSTRAINT=$(abspath $(LOCK)) $(BIN)/python -m build --outdir build/dist
	PATH="$(abspath $(BIN)):$$PATH" auditwheel repair --wheel-dir dist build/dist/*.whl
	cp build/dist/*.tar.gz dist/

site: packages $(VENV)/.site ## the recorded course and the manual, in build/site; CHAPTERS="01 04" runs only those again
	PATH="$(abspath $(BIN)):$$PATH" $(BIN)/python docs/site/build.py $(CHAPTERS) $(if $(REPOSITORY),--url "$(REPOSITORY)")

screenshots: packages-browser $(VENV)/.dev # make docs/img and docs/samples again, in JupyterLab
	$(PYTEST) -q tests/browser/screenshots.py

sim: $(VENV)/.dev # live through SEEDS simulated clusters (default 1000) on every core
	$(BIN)/python -m labkit.cluster.raft_simulation --seeds $(SEEDS)
	$(BIN)/python -m labkit.cluster.raft_simulation --seeds $(SEEDS) --store
	$(BIN)/python -m labkit.cluster.swarm.simulation --seeds $(SEEDS)

diff-docker: $(VENV)/.dev # the same commands against Docker Engine (as root); prints what differs and why
	$(BIN)/python -m tests.differential --verbose

check: $(VENV)/.dev ## ruff, the layers, mypy strict, clang-format, the C compiler's warnings; with npm, the JavaScript's lint, types and tests
	$(BIN)/ruff format --check $(LINTED)
	$(BIN)/ruff check $(LINTED)
	$(BIN)/lint-imports --no-logo --cache-dir build/import-linter
	$(BIN)/mypy
	$(BIN)/mypy docs/reference.py
	@# One run of mypy takes no two modules of one name, so each exercise's checks.py gets a link.
	@rm -rf build/checks && mkdir -p build/checks && for path in exercises/*/checks.py; do \
		ln -s ../../$$path build/checks/$$(echo $$path | tr / -); done
	$(BIN)/mypy notebooks/*.checks.py build/checks/*.py
	@if command -v npm >/dev/null; then $(BIOME) ci --error-on-warnings && $(TSC) && $(NODE_TESTS); else $(BIOME_SKIPPED); fi
	@export PATH="$(abspath $(BIN)):$$PATH"; \
	cmake -S native -B build/werror --log-level=WARNING -DLABKIT_WERROR=$(WERROR) -DCMAKE_C_FLAGS="-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3" \
		-DPython_EXECUTABLE="$(abspath $(BIN))/python" >/dev/null && cmake --build build/werror --parallel $$(nproc) >/dev/null
	$(BIN)/clang-format --dry-run -Werror native/*.[ch]

format: $(VENV)/.dev ## let ruff, Biome and clang-format lay out the code
	$(BIN)/ruff format $(LINTED)
	$(BIN)/ruff check --fix $(LINTED)
	if command -v npm >/dev/null; then $(BIOME) format --write; fi
	$(BIN)/clang-format -i native/*.[ch]

bench: $(VENV)/.dev ## ratios against the peers that are installed; asserts nothing
	@for script in tests/bench/bench_*.py; do echo "== $$script"; $(BIN)/python -m tests.bench.$$(basename $$script .py); done

clean: ## remove what the targets made
	rm -rf $(VENV) build dist artifacts .mypy_cache .pytest_cache .ruff_cache .hypothesis
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
