#!/usr/bin/env bash
# Builds a release into target/dist, and installs and runs each of its files as docs/install.md says.
#
#   tests/package/run.sh [BINARY]   with this static binary, or else with one compiled with $PROFILE
#
# Needs root, and what `tests/install.sh release-files` installs.
set -euo pipefail
export LC_ALL=C

options=()
(($# == 0)) || options=(--binary "$(readlink -m -- "$1")")

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=release/buildah.sh
source release/buildah.sh
# shellcheck source=tests/environment/nspawn.sh
source tests/environment/nspawn.sh
PATH=$PATH:$PWD/target/conda/helm/bin

die() { echo "FAIL  $*" >&2; exit 1; }
ok() { echo "ok    $*"; }
is() { [[ $2 == "$3" ]] || die "$1: expected '$3', found '$2'"; ok "$1: $2"; }

# refuses REASON COMMAND...
refuses() {
    local said
    if said=$("${@:2}" 2>&1); then die "no error from ${*:2}"; fi
    [[ $said == *"$1"* ]] || die "${*:2} says '$said' instead of '$1'"
    ok "refused: $1"
}

if ((EUID != 0)); then
    echo "NOT TESTED: the files of a release: needs root, to run containers"
    exit 77
fi
# Outside the repository, so that nothing can lean on its files.
away=$(mktemp -d)
trap 'remove_container "$away"' EXIT
trap 'exit 130' INT TERM

version=$(release/build.sh --version)
architecture=$(dpkg --print-architecture)
name=rollcall-$version-linux-$architecture
deb=rollcall_${version}_$architecture.deb
chart=rollcall-$version.tgz
dist=$away/dist
binary=$away/$name/rollcall

# --- The files, and the archive ----------------------------------------------------------------

refuses "is not static" release/build.sh --binary /bin/true
mkdir "$away/bin"
ln -s "$(command -v bash)" "$(command -v dirname)" "$(command -v sed)" "$(command -v uname)" "$away/bin"
refuses "dh: Debian's package debhelper" env PATH="$away/bin" release/build.sh

release/build.sh "${options[@]}"
cp -r target/dist "$dist"
is "files" "$(cd "$dist" && echo *)" "SHA256SUMS $name.oci.tar $name.tar.gz $chart $deb"
sums=$(cd "$dist" && sha256sum --check --strict SHA256SUMS) || die "the sums: $sums"
is "right sums" "$(grep -c ': OK$' <<<"$sums")" 4

tar --extract --file "$dist/$name.tar.gz" --directory "$away"
is "version in the archive" "$("$binary" --version)" "rollcall $version"
for file in LICENSE README.md CHANGELOG.md man/rollcall{,-run,-maint-on}.1 deploy/systemd/rollcall.{service,yml} \
    completions/{rollcall.bash,_rollcall,rollcall.fish}; do
    [[ -s $away/$name/$file ]] || die "the archive lacks $file"
done
cmp THIRD-PARTY-LICENSES "$away/$name/THIRD-PARTY-LICENSES" || die "the archive has other licences"
# What a list of the crates' own licences would lack.
for part in aws-lc/LICENSE 'NOTICE of AWS-LC' 'NOTICE of s2n-tls' mimalloc/LICENSE third_party/fiat/LICENSE \
    'Community Data License Agreement' 'Time Zone Database' "Rust's standard library" libunwind 'musl as a whole'; do
    grep -qF "$part" THIRD-PARTY-LICENSES || die "the licences lack $part"
done
# shellcheck disable=SC2016 # expanded inside
bash -c 'source "$0" && complete -p rollcall' "$away/$name/completions/rollcall.bash" >/dev/null ||
    die "bash does not complete rollcall"
ok "the archive has manual pages, completions and the unit"
tests/netns.sh --strict tests/package/cargo-install.sh --example "$binary" "$away/$name"
ok "the archive runs the README's example"

(umask 077 && release/build.sh --binary "$binary" >/dev/null)
diff "$dist/SHA256SUMS" target/dist/SHA256SUMS || die "the same binary gives other files"
ok "the same binary gives the same files"

# --- The Debian package ------------------------------------------------------------------------

make_container "$away"
cp tests/package/debian.sh "$away/out/trial.sh"
cp "$binary" THIRD-PARTY-LICENSES "$away/out"
cp "$dist/$deb" "$away/out/this.deb"
# The next release, which changes the configuration that it ships.
dpkg-deb --raw-extract "$dist/$deb" "$away/next"
sed -i 's/^Version: .*/&+next/' "$away/next/DEBIAN/control"
echo '# The next release.' >>"$away/next/etc/rollcall/rollcall.yml"
dpkg-deb --build -Znone "$away/next" "$away/out/next.deb" >/dev/null
run_trial "$away" || case $? in
    77) echo "NOT TESTED: the Debian package: systemd does not boot in a container here" ;;
    *) die "the Debian package under systemd" ;;
esac

# --- The image ---------------------------------------------------------------------------------

container=$(buildah_in "$away" from --quiet "oci-archive:$dist/$name.oci.tar")
mounted=$(buildah_in "$away" mount "$container")
is "files of the image" "$(find "$mounted" -mindepth 1 -printf '%P %U:%G %m\n' | sort | xargs)" \
    "data 65532:65532 700 licenses 0:0 755 licenses/LICENSE 0:0 644 licenses/THIRD-PARTY-LICENSES 0:0 644 rollcall 0:0 755"
cmp THIRD-PARTY-LICENSES "$mounted/licenses/THIRD-PARTY-LICENSES" || die "the image has other licences"
cmp "$binary" "$mounted/rollcall" || die "the image has another binary than the archive"
is "version in the image" "$(buildah_in "$away" run --isolation chroot "$container" -- /rollcall --version)" \
    "rollcall $version"

# --- The chart, with that image ----------------------------------------------------------------

everything=(--set 'dashboards.enabled=true,prometheusRule.enabled=true,probe.enabled=true,config.insecure=true')
(cd "$dist" && helm template rollcall "$chart" "${everything[@]}") >"$away/packaged.yaml"
helm template rollcall deploy/helm/rollcall "${everything[@]}" 2>/dev/null | diff - "$away/packaged.yaml" ||
    die "the packaged chart renders other objects than the repository's"
for file in dashboards/*.json; do
    grep -qF "  ${file##*/}: " "$away/packaged.yaml" || die "the packaged chart lacks $file"
done
grep -q 'alert: RollcallCheckDown' "$away/packaged.yaml" || die "the packaged chart lacks the rules"
ok "the packaged chart renders the repository's objects, with rules and dashboards"

# In a subshell, because the cluster has its own trap.
(
    # shellcheck source=/dev/null
    source tests/kubernetes/setup.sh
    reason=$(obstacle)
    if [[ $reason ]]; then
        echo "$reason"
    else
        in_cluster 1 "$dist/$name.oci.tar" "$PWD/target/kubernetes/package" tests/kubernetes/packaged.py "$dist/$chart"
    fi
)
