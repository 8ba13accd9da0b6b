# The release image. `deno task release` builds the packages that it needs:
#
#   docker build -t flowmq -f packaging/Dockerfile dist/release
#   docker run -d --name flowmq -p 7400:7400 -v flowmq:/data flowmq
#   docker cp flowmq:/data/secure flowmq-secure    # the first admin token, and the CA

FROM --platform=$BUILDPLATFORM debian:12-slim AS package
ARG TARGETARCH
COPY flowmq_${TARGETARCH}.deb /flowmq.deb
RUN dpkg-deb -x /flowmq.deb /files && mkdir /data

# This stage has no RUN step, so it builds for other architectures without emulation.
FROM debian:12-slim
COPY --from=package /files/usr/bin/flowmq /usr/bin/flowmq
# This comes first on the PATH. It creates the secrets of a new node, and passes them to commands.
COPY --from=package /files/usr/share/flowmq/container.sh /usr/local/bin/flowmq
COPY --from=package /files/usr/share/doc/flowmq/copyright /usr/share/doc/flowmq/copyright
# A new volume inherits this owner.
COPY --from=package --chown=7400:7400 /data /data
USER 7400:7400
VOLUME /data
EXPOSE 7400 7401 7402
ENV FLOWMQ_DATA=/data FLOWMQ_LISTEN=0.0.0.0:7400
STOPSIGNAL SIGTERM
# Missing peers or an unknown token are no reason to replace a node, so this only pings it. /livez is not used,
# because port 7401 may be closed.
HEALTHCHECK CMD flowmq ping
ENTRYPOINT ["flowmq"]
CMD ["serve"]
