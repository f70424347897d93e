# shellcheck shell=bash
# Shared by the tests of packages, images and deployment files. `work` is a directory that goes at the end.
# A script that sets is_apart first runs in a network of its own, with no way out, and its mounts end with it.
if ${is_apart:-false} && [ "${TIDE_APART:-}" != $$ ]; then
    # shellcheck disable=SC2016
    TIDE_APART=$$ exec unshare --net --mount sh -ec 'ip link set lo up; mkdir -p /run/netns; mount -t tmpfs netns /run/netns; exec "$@"' - "$0" "$@"
fi
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=cluster-tests/lib/lib.sh
. "$root/cluster-tests/lib/lib.sh"
work=$(mktemp -d /tmp/tidemq-deploy-XXXXXX)
evidence=$work/said captures_output=true has_podman=false bucket_server=''

says() { # pattern command...: it succeeds, and prints that
    local pattern=$1 said status; shift
    said=$("$@" 2>&1); status=$?
    echo "$said"
    [ $status = 0 ] && grep -qE -- "$pattern" <<<"$said"
}
refuses() { # exit-status pattern command...
    local wanted=$1 pattern=$2 said status; shift 2
    said=$("$@" 2>&1); status=$?
    echo "exit $status: $said"
    [ $status = "$wanted" ] && grep -qE -- "$pattern" <<<"$said"
}
is_silent() { local said; said=$("$@" 2>&1) && [ -z "$said" ] && return; echo "$said"; return 1; }

debian_codename() { sed -n 's/^VERSION_CODENAME=//p' /etc/os-release; }
debian_mirror() { # the one from which this machine gets Debian
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' "Codename: $(debian_codename)" | sed -n 1p
}

# start_bucket ADDRESS NAME [LAUNCHER...]: serves a bucket with TLS at an address in one of the test's own network namespaces.
# Afterwards $work/bucket has the files url, ca.pem, credentials and wrong-credentials.
start_bucket() {
    "${@:3}" python3 -B "$root/cluster-tests/deploy/bucket_server.py" "$work/bucket" "$1" "$2" >"$work/bucket.log" 2>&1 &
    bucket_server=$!
    within 150 test -s "$work/bucket/url" || { cat "$work/bucket.log"; return 1; }
}
stop_bucket() { [ -z "$bucket_server" ] || { kill "$bucket_server"; wait "$bucket_server"; bucket_server=''; }; }
# These two use the script's function `ctl`.
set_bucket() { ctl bucket set "$(<"$work/bucket/url")" --credentials-file /etc/tidemq/bucket/credentials "$@"; }
bucket_is() { # the state on all nodes; it changes slowly, and each look costs much CPU time
    sleep 3
    says "^$1\$" jq -r '[.nodes[].state] | unique | join(" ")' <(ctl bucket status -o json)
}

clean_up() { :; } # a script has its own
on_exit() {
    local status=$?
    [ $status = 0 ] || [ $failed -gt 0 ] || failed=1
    { stop_bucket; clean_up; ! $has_podman || podman_end; } >/dev/null 2>&1
    if [ $failed = 0 ]; then rm -rf --one-file-system "$work"; else echo "files are kept in $work"; fi
    summarize
    exit $?
}
trap on_exit EXIT
trap 'exit 130' INT TERM

# Podman with a store of this script's own.
own_podman() {
    "$root/cluster-tests/deploy/podman-config" "$work"
    export CONTAINERS_CONF=$work/containers.conf CONTAINERS_STORAGE_CONF=$work/storage.conf
    has_podman=true
}
podman_end() {
    podman rm --all --force --volumes --time 0
    podman volume rm --all --force
    podman rmi --all --force
    umount --recursive "$work/podman/store/overlay"
}
