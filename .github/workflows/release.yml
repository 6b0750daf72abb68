# Builds a release for a tag such as v0.5.0, and publishes it; see docs/develop/release.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(release/build.sh --version)
          if [[ $GITHUB_REF_NAME != "v$version" ]]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version."
            exit 1
          fi
      - uses: azure/setup-helm@v5
      - uses: mamba-org/setup-micromamba@v3
      - name: Install the other tools
        run: |
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends binutils buildah debhelper make musl-tools uidmap \
            bind9-dnsutils dnsmasq-base python3-yaml valgrind
          rustup toolchain install stable --profile minimal --target "$(uname -m)-unknown-linux-musl"
          rustup default stable
          release/train.sh --install
          # The training run needs a user namespace. Without a tool, the functions would stay unordered.
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          if release/train.sh --missing | grep .; then exit 1; fi
      - run: release/licenses.py --check
      - run: release/build.sh
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          path: target/dist
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          path: built
      # Both architectures bring the chart, of which one copy stays.
      - name: Gather the files under one SHA256SUMS
        run: |
          mkdir dist
          for folder in built/*; do
            (cd "$folder" && sha256sum --check --strict SHA256SUMS)
            cp "$folder"/rollcall* dist
          done
          cd dist
          sha256sum rollcall* >SHA256SUMS
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          options=(--verify-tag --title "rollcall ${GITHUB_REF_NAME#v}")
          [[ $GITHUB_REF_NAME != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" dist/* "${options[@]}" \
            --notes 'docs/install.md says how to install each file, and CHANGELOG.md what an upgrade needs.'
