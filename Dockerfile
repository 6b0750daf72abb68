# rollcall as one static binary on an otherwise empty image: no shell, no libc, no package.
#
#   docker build --tag rollcall --build-arg REVISION="$(git rev-parse HEAD)" .
#
# tests/image.sh builds this file and proves what docs/install.md says about the image.
# release/build.sh replaces the stage `build` by a folder with the same /out, and so compiles nothing.

# Any image will do that has this Rust, its musl target and a C compiler for musl.
ARG RUST_IMAGE=rust:1.95-alpine

# The workspace with empty crates. Tests and benches stay outside, so the manifest must not name them.
FROM ${RUST_IMAGE} AS skeleton
WORKDIR /src
COPY Cargo.toml Cargo.lock ./
COPY client/Cargo.toml client/
COPY crates crates
RUN awk 'BEGIN { keep = 1 } /^\[/ { keep = !/^\[\[(bench|example|test)]]/ } keep' Cargo.toml >slim.toml \
 && mv slim.toml Cargo.toml \
 && find crates -mindepth 2 -maxdepth 2 ! -name Cargo.toml ! -name build.rs -exec rm -r {} + \
 && for crate in . client crates/*; do mkdir "$crate/src" && touch "$crate/src/lib.rs"; done \
 && for program in src/main.rs crates/*/build.rs; do echo 'fn main() {}' >"$program"; done

FROM ${RUST_IMAGE} AS build
RUN if command -v apk; then apk add --no-cache gcc musl-dev; fi
WORKDIR /src

# The target is the machine's own architecture. Rust brings musl and its start files; C is needed
# for a few dependencies, and on Alpine the plain compiler is the one for musl.
RUN target="$(uname -m)-unknown-linux-musl" \
 && mkdir -p .cargo \
 && printf '[build]\ntarget = "%s"\n' "$target" >.cargo/config.toml \
 && if ! command -v musl-gcc; then \
        printf '[env]\nCC_%s = "gcc"\n' "$(echo "$target" | tr - _)" >>.cargo/config.toml; \
    fi

# The dependencies first, below the empty crates: a layer that lasts until a manifest or Cargo.lock changes.
ARG PROFILE=release
COPY --from=skeleton /src ./
RUN cargo build --locked --package rollcall --profile "$PROFILE"

# Cargo goes by modification times, and the empty crates above are younger than what is copied here.
# release/compile.sh explains the levels of optimisation.
ARG REVISION=unknown
ENV ROLLCALL_REVISION=${REVISION}
COPY proto proto
COPY crates crates
COPY src src
RUN find src crates -name '*.rs' -exec touch {} + \
 && cargo rustc --locked --package rollcall --profile "$PROFILE" \
        --config 'profile.release.package.rollcall.opt-level="s"' --bin rollcall -- -C opt-level=3 \
 && directory="$PROFILE" \
 && if [ "$PROFILE" = dev ]; then directory=debug; fi \
 && mkdir -p /out/binary /out/volume/data \
 && chmod 0700 /out/volume/data \
 && cp "target/$(uname -m)-unknown-linux-musl/$directory/rollcall" /out/binary/

# Readable by all, whatever the umask of the clone.
COPY LICENSE THIRD-PARTY-LICENSES /out/licenses/
RUN chmod 0644 /out/licenses/*

FROM scratch
ARG REVISION=unknown
LABEL org.opencontainers.image.title="rollcall" \
      org.opencontainers.image.description="Health checks, service registry and RED metrics in one daemon" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.revision="${REVISION}"

# The binary belongs to root; the daemon's user owns its data and nothing else.
COPY --from=build /out/binary/ /
COPY --from=build --chown=65532:65532 /out/volume/ /
COPY --from=build /out/licenses/ /licenses/

# By number, for the image has no /etc/passwd, and because Kubernetes must see that it is not root.
USER 65532:65532
WORKDIR /data
VOLUME ["/data"]
EXPOSE 8500 8502
ENTRYPOINT ["/rollcall"]
# `run --data-dir /data`, or `blackbox` if the file of blackbox_exporter's image is mounted.
CMD ["--image-default"]
