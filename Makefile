# labkit: `make lab` opens the course, `make test` proves it. Everything lands in .venv and build/.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
TIER ?= quick
# Python and the C compiler are the machine's, and each version has new warnings, so only CI fails on them.
export WERROR ?= OFF
# Many images set this variable. With it, every process that a test starts compiles labkit again.
unexport PYTHONDONTWRITEBYTECODE
# Beside the environment that labkit is installed in, where labkit looks for it.
KERNEL ?= $(VENV)/lib/labkit/linux
# What an installation copies away from here, so that a change needs a new one.
INSTALLED := $(shell find native labkit/jupyter/labextension labkit/jupyter/server/*.json labkit/jupyter/magics/_ipython_startup.py -type f 2>/dev/null)
# The version of everything that these targets install; the package itself keeps ranges.
LOCK := constraints.txt
IS_ROOT := $(filter 0,$(shell id -u))
# `labkit setup` needs only the standard library, so it can run before the installation.
SETUP := $(PYTHON) -B -m labkit.cli setup

.PHONY: help lab setup modules kernel kernel-wheel check test verify test-release format bench site dist lock clean python packages
help:
	@awk -F':.*## ' '/^[a-z-]+:.*## /{printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# For root, a first installation gets the OS packages at the same time, and leaves none to `packages`.
lab: $(if $(IS_ROOT),,build/.setup-offered) ## set up everything and open JupyterLab on the course
	@$(MAKE) --no-print-directory --silent --jobs=1 $(VENV)/.lab $(if $(IS_ROOT),packages INSTALL_OPTIONS=--os-packages)
	@$(BIN)/python -B -m labkit.setup.own_kernel
	@if [ -n "$$(find native/kernel -type f -newer $(KERNEL) 2>/dev/null)" ]; then $(MAKE) --no-print-directory kernel \
		|| echo "labkit: going on with the kernel that was built before"; fi
	@$(BIN)/labkit lab
# Root's own lab needs only packages, which every target installs without asking.
setup: python ## list what this machine lacks for your lab, and with your consent add it; ARGS=--print or --undo
	@$(SETUP) $(if $(filter 0,$(shell id -u)$(SUDO_USER)$(ARGS)),--yes) $(ARGS)
modules: packages $(VENV)/.lab ## Debian's User-Mode Linux with its network modules, as make lab sets it up in a container
	@$(BIN)/python -B -m labkit.setup.own_kernel --wait
kernel: $(BIN)/python ## a faster kernel of the lab's own, for machines that allow no containers
	@$(BIN)/python -B -m labkit.setup.packages native/kernel/apt.txt --unpack
	@$(BIN)/python -B -m labkit.setup.kernel_source
	@JOBS=$$($(BIN)/python -B -c 'from labkit.base.linux.available_memory import compiler_jobs; print(compiler_jobs())') \
		UNPACKED="$(abspath $(VENV))/lib/labkit/packages" native/kernel/build build/kernel $(KERNEL)
	@echo 'labkit: a running lab changes to it with `labkit down && labkit up`, and keeps its data.'
kernel-wheel: kernel ## the same as a wheel in dist/, for machines that cannot build it
	@$(PYTHON) native/kernel/wheel.py $(KERNEL) build/kernel dist

check: $(VENV)/.dev ## layout, linters and types
	@tests/tools/check
test: packages $(VENV)/.dev ## a few minutes: most unit tests, and each main feature once; TIER=long for CI's further tests
	@$(BIN)/python -m tests.tools.run_tests --tier $(TIER) $(if $(filter ON,$(WERROR)),,-W default) $(ARGS)
verify: packages $(VENV)/.dev ## make check, and the tests that your change can affect; ARGS=--list only lists them
	@$(BIN)/python -m tests.tools.verify $(if $(filter ON,$(WERROR)),,-W default) $(ARGS)
test-release: packages $(VENV)/.dev ## hours, as root: what a release must pass; resumes; ARGS=--list shows how far it is
	@$(BIN)/python -m tests.tools.run_parts $(ARGS)

format: $(VENV)/.dev ## let ruff, Biome and clang-format lay out the code
	@tests/tools/check --fix
bench: $(VENV)/.dev ## ratios against the peers that are installed; asserts nothing
	@for script in tests/bench/bench_*.py; do echo "== $$script"; $(BIN)/python -m tests.bench.$$(basename $$script .py); done
site: packages $(VENV)/.site ## the recorded course and the manual, in build/site; CHAPTERS="01 04" runs only those again
	PATH="$(abspath $(BIN)):$$PATH" $(BIN)/python docs/site/build.py $(CHAPTERS) $(if $(REPOSITORY),--url "$(REPOSITORY)")
dist: $(BIN)/python ## an sdist and, built from it, a manylinux abi3 wheel, in dist/
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint $(LOCK) auditwheel build patchelf
	rm -rf build/dist
	PIP_CONSTRAINT=$(abspath $(LOCK)) $(BIN)/python -m build --outdir build/dist
	PATH="$(abspath $(BIN)):$$PATH" auditwheel repair --wheel-dir dist build/dist/*.whl
	cp build/dist/*.tar.gz dist/
lock: $(BIN)/python ## renew constraints.txt: the newest versions that pyproject.toml allows
	$(BIN)/python -m pip install --quiet --disable-pip-version-check --upgrade uv
	$(BIN)/uv pip compile --quiet --upgrade --universal --python-version 3.11 --all-extras --group core \
		--no-header --no-annotate --output-file $(LOCK) pyproject.toml
clean: ## remove what the targets made
	rm -rf $(VENV) build dist artifacts .mypy_cache .pytest_cache .ruff_cache .hypothesis
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

python:
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11))' \
		|| { echo "labkit needs Python 3.11 or newer; $(PYTHON) is $$($(PYTHON) -V). Name another: make lab PYTHON=python3.12" >&2; exit 1; }
# As root this installs the OS packages, and otherwise prints the one line to run.
packages: python
	@$(PYTHON) -B -m labkit.setup.packages labkit/setup/apt.txt
$(BIN)/python: | python
	@$(PYTHON) -m venv $(VENV) || { rm -rf $(VENV); echo "python3-venv is missing: make setup" >&2; exit 1; }
# One stamp for each extra of pyproject.toml, so that a student's installation stays small. `dev` includes the other two.
$(VENV)/.lab $(VENV)/.dev $(VENV)/.site: $(VENV)/.%: pyproject.toml $(LOCK) $(INSTALLED) | python
	@$(PYTHON) -B -m labkit.setup.environment $(VENV) $* $(INSTALL_OPTIONS)
	@touch $@ $(VENV)/.lab $(if $(filter dev,$*),$(VENV)/.site)
# An ordinary user is asked once; later, the start page names what is still missing. In an ordinary
# container the lab runs in its own kernel, which needs nothing from root.
build/.setup-offered: | python
	@$(PYTHON) -B -c 'import sys; from labkit.base.packages.uml_installation import is_confined; sys.exit(not is_confined())' 2>/dev/null \
		|| $(SETUP) || echo 'labkit: going on without that; `make setup` offers it again, and `make setup ARGS=--print` prints it.'
	@mkdir -p build && touch $@
