# The images that `cargo xtask image` packs, for those who have a container engine:
#   cargo xtask image && docker build --tag odradek .
# `--target distroless` builds the image without a shell.
FROM scratch AS distroless
COPY target/image/root /
ENV PATH=/bin:/usr/local/bin ODRADEK_IMAGE=true LOG_DIR=/tmp/logs
EXPOSE 9092
VOLUME /var/lib/kafka
USER 10001:10001
HEALTHCHECK --interval=2s --start-period=600s --retries=30 CMD ["/bin/odradek-broker", "--ready"]
ENTRYPOINT ["/bin/odradek-broker"]

FROM distroless
COPY target/image/shell /
HEALTHCHECK --interval=2s --start-period=600s --retries=30 CMD ["/bin/odradek-healthcheck"]
ENTRYPOINT ["/bin/odradek-entrypoint"]
