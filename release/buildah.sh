# shellcheck shell=bash
# To be sourced.

# buildah_in FOLDER COMMAND ARG...: buildah with a storage of its own in FOLDER, so that images and
# containers of the machine are neither seen nor touched.
buildah_in() {
    local folder=$1 command=$2 attempt
    shift 2
    for attempt in 1 2 3 4 5; do
        if buildah --storage-driver vfs --root "$folder/storage" --runroot "$folder/run" "$command" "$@" \
            2>"$folder/complaint"; then
            break
        fi
        # Before it does anything it seals a copy of its own program in memory, and now and then the
        # kernel refuses that because a page of it is in use.
        if ((attempt == 5)) || ! grep -q 'sealing memfd copy: Device or resource busy' "$folder/complaint"; then
            cat "$folder/complaint" >&2
            return 1
        fi
        sleep 1
    done
    cat "$folder/complaint" >&2
}
