#!/bin/sh
# Installs or upgrades TideMQ in /usr/local, with its systemd units. Run it as root, from the unpacked archive.
# It keeps existing settings and data, and never starts or restarts a node.
set -eu
umask 022
PATH=$PATH:/usr/sbin:/sbin
cd "$(dirname "$0")"

refuse() {
    echo "install.sh: $1" >&2
    exit "${2:-1}"
}

[ $# = 0 ] || refuse "this script installs TideMQ in /usr/local: run it without arguments" 2
[ "$(id -u)" = 0 ] || refuse "the installation needs root: use sudo, or run bin/tidectl from this folder" 6
[ "$(pwd -P)" != "$(readlink -f /usr/local)" ] || refuse "the archive cannot be installed onto itself: unpack it in another folder"
for folder in /usr/local /etc /var/lib; do
    [ -w $folder ] || refuse "$folder is not writable: make it writable, or run bin/tidectl from this folder"
done
sha256sum -c SHA256SUMS >/dev/null 2>&1 || refuse "some files are damaged or missing: unpack the archive again, from a new copy if this repeats"
version=$(bin/tidemq-meta --version)

getent group tidemq >/dev/null || groupadd --system tidemq
getent passwd tidemq >/dev/null ||
    useradd --system --gid tidemq --home-dir /var/lib/tidemq --shell /sbin/nologin --comment TideMQ tidemq
# install replaces a file instead of overwriting it, so a running node keeps its program and libraries.
find bin lib libexec share -type f | while read -r file; do
    mode=0644
    [ ! -x "$file" ] || mode=0755
    install -D -m $mode "$file" "/usr/local/$file"
done
mkdir -p /etc/tidemq /var/lib/tidemq
[ -e /etc/tidemq/bucket ] || install -d -m 2750 -g tidemq /etc/tidemq/bucket
for role in meta storage compute; do
    [ -e /etc/tidemq/$role.conf ] || install -m 0640 -g tidemq etc/tidemq/$role.conf /etc/tidemq/
    data=/var/lib/tidemq/$role # It may be the root of an empty disk.
    if [ ! -d $data ] || [ -z "$(find $data/ -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
        install -d -m 0700 -o tidemq -g tidemq $data
    fi
done
[ ! -d /run/systemd/system ] || systemctl daemon-reload
echo "TideMQ ${version##* } is installed in /usr/local. No node was started or restarted."
