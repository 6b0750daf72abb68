#!/usr/bin/env bash
# Builds the files of a release for this machine's architecture into target/dist, which it replaces:
# an archive, a Debian package and an image with the same static binary, the chart, and SHA256SUMS.
#
#   release/build.sh                compile with Cargo's profile $PROFILE (release), and package
#   release/build.sh --binary FILE  package this static binary
#   release/build.sh --version      print the version
#
# DEBFULLNAME and DEBEMAIL name the maintainer of the Debian package. Files are dated
# SOURCE_DATE_EPOCH, by default the time of the last commit. See docs/develop/release.md.
set -euo pipefail
export LC_ALL=C TZ=UTC
umask 022

die() { echo "release: $*" >&2; exit 1; }
say() { echo "release: $*"; }

binary=
case $#:${1-} in
    0: | 1:--version) ;;
    2:--binary)
        [[ -f $2 && -x $2 ]] || die "$2 is not a program"
        binary=$(readlink -f -- "$2")
        ;;
    *) sed -n '2,10s/^# \?//p' "${BASH_SOURCE[0]}" >&2 && exit 2 ;;
esac

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=release/buildah.sh
source release/buildah.sh

version=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q}' Cargo.toml)
if [[ ${1-} == --version ]]; then
    echo "$version"
    exit
fi

machine=$(uname -sm)
case $machine in
    'Linux x86_64') architecture=amd64 ;;
    'Linux aarch64') architecture=arm64 ;;
    *) die "releases are built on Linux for amd64 or arm64, and this is $machine" ;;
esac
target=${machine#* }-unknown-linux-musl
name=rollcall-$version-linux-$architecture

# Names everything that is missing, before the long build.
check_tools() {
    local missing=()
    needs() { command -v "$1" >/dev/null || missing+=("$1: $2"); }
    needs readelf "Debian's package binutils"
    needs dh "Debian's package debhelper"
    needs make "Debian's package make"
    needs buildah "Debian's package buildah"
    needs helm "Helm, which conda-forge has as kubernetes-helm"
    if [[ -z $binary ]]; then
        needs musl-gcc "Debian's package musl-tools"
        needs cargo "a Rust toolchain"
        if command -v rustc >/dev/null && [[ ! -d $(rustc --print sysroot)/lib/rustlib/$target ]]; then
            missing+=("Rust's target for musl: rustup target add $target")
        fi
    fi
    ((${#missing[@]} == 0)) || die "these are missing:$(printf '\n  %s' "${missing[@]}")"
}

check_versions() {
    local line
    for line in "version: $version" "appVersion: $version"; do
        grep -qxF "$line" deploy/helm/rollcall/Chart.yaml || die "Chart.yaml must say '$line', like Cargo.toml"
    done
    grep -qxF "version = \"$version\"" client/Cargo.toml || die "client/Cargo.toml must have the version $version"
}

compile() {
    binary=$(ROLLCALL_REVISION=$revision release/compile.sh "$target" "${PROFILE:-release}")
}

check_binary() {
    local headers found
    headers=$(readelf --program-headers --dynamic "$binary" 2>/dev/null) || die "$binary is not a Linux binary"
    [[ ! $headers =~ INTERP|NEEDED ]] || die "$binary is not static; build it with --target $target"
    found=$("$binary" --version) || die "$binary does not run on this machine"
    [[ $found == "rollcall $version" ]] || die "$binary is $found, but Cargo.toml has the version $version"
}

# pack FOLDER FILE...: a tar archive that tells nothing of who made it, or when.
pack() {
    tar --create --directory "$1" --format gnu --sort name --mtime "@$SOURCE_DATE_EPOCH" \
        --owner 0 --group 0 --numeric-owner --mode u+rw,go=rX "${@:2}"
}

make_archive() {
    local tree=$work/$name
    install -D -m 0755 "$binary" "$tree/rollcall"
    cp --parents LICENSE THIRD-PARTY-LICENSES README.md CHANGELOG.md examples/*.yml deploy/systemd/* "$tree"
    "$binary" man --dir "$tree/man"
    mkdir "$tree/completions"
    "$binary" completions bash >"$tree/completions/rollcall.bash"
    "$binary" completions zsh >"$tree/completions/_rollcall"
    "$binary" completions fish >"$tree/completions/rollcall.fish"
    pack "$work" "$name" | gzip --no-name >"$dist/$name.tar.gz"
}

# From the files of the archive.
make_deb() {
    local tree=$work/deb/rollcall
    local maintainer="${DEBFULLNAME:-The rollcall authors} <${DEBEMAIL:-nobody@rollcall.invalid}>"
    mkdir "$work/deb"
    cp -r "$work/$name" "$tree"
    cp -r release/debian "$tree"
    cp deploy/systemd/rollcall.service "$tree/debian"
    { echo "Maintainer: $maintainer" && cat release/debian/control; } >"$tree/debian/control"
    # For dpkg, 1.0.0~rc.1 comes before 1.0.0.
    cat >"$tree/debian/changelog" <<END
rollcall (${version/-/\~}-1) unstable; urgency=medium

  * See changelog.gz for what an upgrade needs.

 -- $maintainer  $(date --rfc-email --date "@$SOURCE_DATE_EPOCH")
END
    (cd "$tree" && DH_QUIET=1 DEB_RULES_REQUIRES_ROOT=no make --silent --file debian/rules binary)
    mv "$work"/deb/*.deb "$dist/rollcall_${version}_$architecture.deb"
}

# The Dockerfile's last stage, with a folder in place of the stage that compiles.
make_image() {
    local built=$work/built image=localhost/rollcall:$version
    install -D -m 0755 "$binary" "$built/out/binary/rollcall"
    install -d -m 0700 "$built/out/volume/data"
    install -D -m 0644 --target-directory "$built/out/licenses" LICENSE THIRD-PARTY-LICENSES
    buildah_in "$work" bud --quiet --isolation chroot --pull-never --timestamp "$SOURCE_DATE_EPOCH" \
        --build-context "build=$built" --build-arg "REVISION=$revision" \
        --label "org.opencontainers.image.version=$version" --tag "$image" . >/dev/null
    # As a folder first, because buildah's own archive carries the time of day.
    buildah_in "$work" push --quiet --disable-compression=false "$image" "oci:$work/image:$image"
    pack "$work/image" oci-layout index.json blobs >"$dist/$name.oci.tar"
}

make_chart() {
    local said
    said=$(deploy/kubernetes/generate.sh --check 2>&1) || die "$said"
    said=$(helm package deploy/helm/rollcall --destination "$work/chart" 2>&1) || die "$said"
    tar --extract --touch --file "$work/chart/rollcall-$version.tgz" --directory "$work/chart"
    pack "$work/chart" rollcall | gzip --no-name >"$dist/rollcall-$version.tgz"
}

check_tools
check_versions
revision=$(git rev-parse HEAD 2>/dev/null) || revision=unknown
date=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
[[ $binary ]] || compile
check_binary
# Only now, or each commit would make Cargo compile the C libraries again.
export SOURCE_DATE_EPOCH=$date

work=$(mktemp -d)
# Without root, only buildah can remove the files of the image's user.
trap 'buildah_in "$work" rmi --all --force >/dev/null 2>&1 || true; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
dist=$work/dist
mkdir "$dist"
for part in archive deb image chart; do
    say "making the $part"
    "make_$part"
done
(cd "$dist" && sha256sum rollcall* >SHA256SUMS)

mkdir -p target
rm -rf target/dist
mv "$dist" target/dist
du --human-readable --apparent-size target/dist/*
