# To update the digest: docker buildx imagetools inspect python:3.14-slim-trixie
FROM python:3.14-slim-trixie@sha256:cd89c30eda26ee911a4611b18680086e0ea42e6f5f8cbe653d07fa7958c9cec8 AS base

# Built in one image, run in another that has neither pip's leftovers nor the sources.
FROM base AS build
WORKDIR /src
COPY requirements/base.txt requirements/build.txt requirements/
RUN python -m venv /opt/qlop \
    && /opt/qlop/bin/pip install --no-cache-dir --require-hashes -r requirements/base.txt \
    && python -m venv /tmp/build \
    && /tmp/build/bin/pip install --no-cache-dir --require-hashes -r requirements/build.txt
COPY pyproject.toml hatch_build.py README.md LICENSE ./
COPY qlop qlop
COPY systemd systemd
COPY prometheus prometheus
RUN /tmp/build/bin/python -m hatchling build -t wheel -d /tmp/wheels \
    && /opt/qlop/bin/pip install --no-cache-dir --no-deps /tmp/wheels/*.whl \
    && /opt/qlop/bin/pip uninstall --yes pip

FROM base
RUN apt-get update \
    && apt-get install -y --no-install-recommends git openssh-client \
    && rm -rf /var/lib/apt/lists/*
RUN useradd --system --uid 10650 --home-dir /var/lib/qlop --shell /usr/sbin/nologin qlop \
    && install -d -o qlop -g qlop -m 700 /var/lib/qlop \
    && install -d -m 755 /etc/qlop
COPY --from=build /opt/qlop /opt/qlop
ENV PATH=/opt/qlop/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    QLOP_LOG_FORMAT=json \
    QLOP_SOCKET=/var/lib/qlop/qlop.sock \
    QLOP_WEB_LISTEN=0.0.0.0:9650
USER 10650:10650
WORKDIR /var/lib/qlop
VOLUME /var/lib/qlop
EXPOSE 9650 9651
# Alive, not ready: a cluster that can't be reached is no reason for a restart.
HEALTHCHECK --interval=30s --timeout=5s --start-period=60s \
    CMD ["python", "-c", "import urllib.request as r; r.build_opener(r.ProxyHandler({})).open('http://127.0.0.1:9650/healthz', timeout=4)"]
ENTRYPOINT ["qlop"]
CMD ["run"]
