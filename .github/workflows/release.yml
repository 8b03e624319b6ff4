# Publishes a release when a tag such as v0.1.0 is pushed: the files of `cargo xtask dist` for amd64
# and arm64, the standard and the distroless image for both, and the chart.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          persist-credentials: false
      # Built on the runner itself, the programs would need its glibc 2.39.
      - name: Build on Debian 12
        run: |
          toolchain=$(sed -n 's/^channel = "\(.*\)"$/\1/p' rust-toolchain.toml)
          docker build --tag builder - <<END
          FROM rust:$toolchain-bookworm
          RUN apt-get update && apt-get install --yes --no-install-recommends busybox netcat-openbsd
          RUN rustup component add llvm-tools
          COPY --from=golang:1.27-bookworm /usr/local/go /usr/local/go
          RUN ln -s /usr/local/go/bin/go /usr/local/bin/go
          ENV GOPATH=/tmp/go GOCACHE=/tmp/go-build
          END
          docker run --rm --init --user "$(id -u):$(id -g)" --volume "$PWD:/source" --workdir /source \
            --env "RUSTUP_TOOLCHAIN=$toolchain" builder \
            cargo xtask dist --repository "ghcr.io/${GITHUB_REPOSITORY,,}"
      - name: Check that the programs need at most glibc 2.34, as in RHEL 9
        run: |
          needed=$(objdump -p target/pgo/programs/odradek-broker target/release/{odradek,kubectl-odradek} |
            grep -oP 'GLIBC_2\.\K[0-9]+' | sort -n | tail -n 1)
          test "$needed" -le 34
      - name: Start the images as Testcontainers and Compose do
        run: sudo apt-get install --yes busybox-static && sudo tests/image/run
      - name: Check that the tag is the version
        run: test -e "target/dist/odradek-operator-${GITHUB_REF_NAME#v}.tgz"
      - name: Install the Debian package, and ask its service
        run: |
          sudo apt-get install --yes ./target/dist/*.deb
          sudo systemctl start odradek
          kafka-topics.sh --bootstrap-server localhost:9092 --create --topic first
          kubectl-odradek --version
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: ${{ matrix.runner }}
          path: target/dist

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          path: built
      - name: Check and collect the files
        run: |
          mkdir dist
          for folder in built/*; do
            (cd "$folder" && sha256sum --check SHA256SUMS && rm SHA256SUMS)
            cp "$folder"/* dist
          done
          (cd dist && sha256sum -- * >../SHA256SUMS) && mv SHA256SUMS dist
      # Buildah and Helm are preinstalled on this runner.
      - name: Push the images and the chart
        run: |
          version=${GITHUB_REF_NAME#v} repository=ghcr.io/${GITHUB_REPOSITORY,,}
          echo "$GH_TOKEN" | buildah login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          push() {
            buildah manifest create "$1"
            for image in dist/*-"$1"-*.tar; do
              buildah manifest add "$1" "oci-archive:$image"
            done
            buildah manifest push --all "$1" "docker://$repository:$2"
          }
          push image "$version"
          push distroless "$version-distroless"
          echo "$GH_TOKEN" | helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin
          helm push "dist/odradek-operator-$version.tgz" "oci://${repository%/*}/charts"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes dist/*
