# The lab as a container image, for Binder, Docker Desktop and dev containers (docs/hosting.md).
# The build context is the repository's root:  docker build -f binder/Dockerfile -t labkit .

# Debian 12 ships Linux 6.1, the version that the patches in native/kernel are written for.
ARG BASE=docker.io/library/debian:12

FROM ${BASE} AS system
COPY labkit/setup/apt.txt /tmp/apt.txt
# e2fsprogs gives the lab's own kernel a disk, and bindfs gives shared files their owner.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        $(sed 's/#.*//' /tmp/apt.txt) bindfs ca-certificates e2fsprogs tini \
        less nano nftables openssh-client unzip vim-tiny zip \
    && apt-get clean && rm -rf /var/lib/apt/lists/* /tmp/apt.txt

# An unprivileged container cannot create namespaces, so the lab boots User-Mode Linux (x86_64 only).
#   source   compiled with labkit's patches; the default, because Binder cannot set this argument
#   package  Debian's user-mode-linux: quick to install, but slower and without nftables
#   none     for an image that only runs privileged
FROM system AS kernel
ARG KERNEL=source
COPY native/kernel /src
COPY labkit/base/linux/available_memory.py /src/
RUN mkdir /out && case "$KERNEL $(uname -m)" in \
        "source x86_64") apt-get update \
            && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
                linux-source $(sed 's/#.*//' /src/apt.txt) \
            && JOBS=$(cd /src && python3 -c 'from available_memory import compiler_jobs; print(compiler_jobs())') \
                /src/build /tmp/kernel /out/linux && rm -rf /tmp/kernel ;; \
        "source "* | "package "* | "none "*) ;; \
        *) echo "labkit: KERNEL=$KERNEL is invalid: use source, package or none" >&2; exit 1 ;; \
    esac

FROM system AS requirements
WORKDIR /src
COPY pyproject.toml binder/requirements.py ./
RUN python3 requirements.py >requirements.txt

# No source file is copied before the packages are installed, so an update reuses these layers.
FROM system AS packages
COPY constraints.txt /tmp/
COPY --from=requirements /src/requirements.txt /tmp/
# On Binder, `%lab open` goes through jupyter-server-proxy.
RUN python3 -m venv /opt/labkit \
    && /opt/labkit/bin/pip install --no-cache-dir -c /tmp/constraints.txt -r /tmp/requirements.txt \
        'jupyter-server-proxy==4.*'

FROM packages AS build
ENV PATH=/opt/labkit/bin:$PATH
RUN pip install --no-cache-dir -c /tmp/constraints.txt cmake ninja scikit-build-core
WORKDIR /src
COPY pyproject.toml README.md LICENSE ./
COPY native native
COPY labkit labkit
COPY docs docs
COPY course.toml ./
COPY notebooks notebooks
COPY exercises exercises
RUN pip install --no-cache-dir --no-build-isolation --no-deps --root /out .
RUN --mount=type=cache,target=/cache \
    XDG_DATA_HOME=/cache/$(uname -m) python -m labkit.cli tools install helm kubectl \
    && cp -a /cache/$(uname -m)/labkit-tools/bin/. /out/opt/labkit/bin

FROM packages
ARG KERNEL=source
RUN if [ "$KERNEL $(uname -m)" = "package x86_64" ]; then apt-get update \
        && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends user-mode-linux kmod \
        && apt-get clean && rm -rf /var/lib/apt/lists/*; fi
COPY --from=kernel /out /opt/labkit/lib/labkit
COPY --from=build /out/opt/labkit /opt/labkit
COPY binder/jupyter_server_config.json /opt/labkit/etc/jupyter/
COPY binder/start.py binder/shared_folder.py /opt/labkit/libexec/

# Binder sets both arguments, and does not run an image as root.
ARG NB_USER=student
ARG NB_UID=1000
# A login shell resets PATH, and Jupyter's terminals are login shells.
# A clone on Windows has no executable bits, and git distrusts a shared folder's owner.
RUN useradd --create-home --shell /bin/bash --uid "$NB_UID" "$NB_USER" \
    && echo 'PATH=/opt/labkit/bin:$PATH' >/etc/profile.d/labkit.sh \
    && chmod 755 /opt/labkit/libexec/start.py \
    && ln -s /opt/labkit/libexec/start.py /usr/local/bin/labkit-start \
    && git config --system safe.directory '*'
# HOME and LABKIT_HOME also hold for `--user root`, so that one volume stores everything.
ENV HOME=/home/${NB_USER} \
    LABKIT_HOME=/home/${NB_USER}/.local/share/labkit \
    EDITOR=nano \
    LANG=C.UTF-8 \
    PATH=/opt/labkit/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    SHELL=/bin/bash
USER ${NB_UID}
# A dev container opens this directory, and so needs it before the entrypoint has filled it.
RUN mkdir "$HOME/labkit-course"
WORKDIR ${HOME}
EXPOSE 8888
# tini reaps the lab's detached processes, which Jupyter as PID 1 would leave as zombies.
ENTRYPOINT ["tini", "--", "labkit-start", "--down"]
CMD ["jupyter", "lab", "--ip=0.0.0.0", "--port=8888"]
