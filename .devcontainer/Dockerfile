# The image of the workflow in .github, with the packages of scripts/test and the tools for namespaces. Each slow check installs its
# further packages itself.
FROM docker.io/library/swift:6.3-bookworm
# Valkey, PyTorch and kubectl come from conda-forge.
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY scripts/setup /tmp/setup
RUN /tmp/setup python3 python3-venv fuse3 kcat xz-utils iproute2 nftables && rm /tmp/setup
