#!/usr/bin/env bash
# Writes the manifests of this directory from the Helm chart with its default values, and the
# chart's copies of the rules and dashboards. Needs helm.
#
#   deploy/kubernetes/generate.sh           write them
#   deploy/kubernetes/generate.sh --check   only show what differs, and fail if anything does
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")"
[[ $# == 0 || $* == --check ]] || { echo "usage: $0 [--check]" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -r "$work"' EXIT

status=0

# These are copies because Flux leaves symbolic links out of a repository.
files=../helm/rollcall/files
mkdir -p "$work"/files/{alerts,dashboards}
cp ../../alerts/{rollcall,blackbox}*.yml "$work/files/alerts"
cp ../../dashboards/*.json "$work/files/dashboards"
echo "deploy/kubernetes/generate.sh copies these files from the project's alerts/ and dashboards/. Edit them there." \
    >"$work/files/README"
if (($#)); then
    diff -ru "$files" "$work/files" || status=1
else
    rm -rf "$files"
    cp -r "$work/files" "$files"
fi

# The defaults depend on the version of Kubernetes, for which each helm would assume another.
helm template rollcall ../helm/rollcall --namespace rollcall --kube-version 1.30.0 \
    --output-dir "$work" >"$work/log" 2>&1 ||
    { cat "$work/log" >&2; exit 1; }

for rendered in "$work"/rollcall/templates/*.yaml; do
    file=${rendered##*/}
    {
        echo "# Generated from deploy/helm/rollcall by generate.sh."
        sed -E '1d; /^# Source: |^$|^ *(helm.sh\/chart|app.kubernetes.io\/managed-by): /d' "$rendered"
    } >"$work/$file"
    if (($#)); then
        diff -u "$file" "$work/$file" || status=1
    else
        cp "$work/$file" "$file"
    fi
    grep -qx "  - $file" kustomization.yaml || { echo "kustomization.yaml lacks $file" >&2; status=1; }
done
((status == 0)) || echo "generated files are out of date; run deploy/kubernetes/generate.sh" >&2
exit "$status"
