# Build from the top of a git clone. The image has the last commit.
#
#   docker build -f app/packaging/container/Dockerfile -t pollis .

# Debian 13 with GCC 16.
FROM gcc:16-trixie AS build
ARG DEBIAN_FRONTEND=noninteractive
WORKDIR /usr/src/pollis
# The build dependencies have a layer of their own, which later commits reuse.
COPY scripts/package scripts/
COPY app/packaging/debian/control app/packaging/debian/
RUN scripts/package --only-deps
COPY . .
# As for dpkg-buildpackage. DEB_BUILD_OPTIONS=optimize=-lto gives a quicker build and a slower node.
ARG DEB_BUILD_OPTIONS
ARG DEB_CFLAGS_APPEND
# PACKAGE_OPTIONS=--no-pgo leaves out the training, as for a build under emulation.
ARG PACKAGE_OPTIONS
RUN scripts/package $PACKAGE_OPTIONS

FROM debian:13-slim
ARG DEBIAN_FRONTEND=noninteractive
COPY --from=build /usr/src/pollis/build/package/pollis_*.deb /tmp/
# The recommended packages are the NIC drivers and redis-cli. The node runs as root, because the
# device plugin passes devices that belong to root. Without a device, any user in group 0 can run it.
RUN apt-get update && apt-get install -y /tmp/pollis_*.deb \
	&& rm -r /tmp/pollis_*.deb /var/lib/apt/lists/* \
	&& chown -R root:root /etc/pollis /var/lib/pollis \
	&& install -d -m 770 /run/pollis /var/lib/pollis
VOLUME /var/lib/pollis
HEALTHCHECK CMD ["/usr/share/pollis/container/probe", "live"]
ENTRYPOINT ["/usr/share/pollis/container/entrypoint"]
