# Packs the files of the portable archive. tools/deploy/portable/build defines tide_version and tide_tree.

# The files stay exactly as they are, in a format that RHEL 8 reads.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio
%global _binary_filedigest_algorithm 8
%global _buildhost tidemq
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: tidemq
Version: %{tide_version}
Release: 1
Summary: Elastic message queue for RocketMQ clients
License: LicenseRef-TideMQ

%description
TideMQ is a message queue that speaks both protocols of RocketMQ.

%install
cp -a "%{tide_tree}/." "%{buildroot}"

# AutoReqProv is off, because the bundled libraries must not satisfy other packages. glibc loads libgcc for a back trace.
%package tools
Summary: Tools, libraries and manual of TideMQ
AutoReqProv: no
Requires: glibc >= 2.28
Recommends: libgcc, ca-certificates

%description tools
tidectl operates a cluster, tidedump prints what nodes keep on disk, and
tidebench makes load. The unit tidemq-mirror@ runs a mirror as a service.

%post tools
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%preun tools
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl stop 'tidemq-mirror@*.service' || true
    rm -f /etc/systemd/system/multi-user.target.wants/tidemq-mirror@*.service
fi

%postun tools
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%files tools
%defattr(-,root,root)
%dir /etc/tidemq
%dir /var/lib/tidemq
%dir /usr/libexec/tidemq
/usr/{bin,libexec/tidemq}/{tidectl,tidedump,tidebench,tidemq-provisioner}
/usr/lib/tidemq
/usr/lib/systemd/system/tidemq-mirror@.service
/usr/libexec/tidemq-mirror
/usr/share/bash-completion/completions/tidectl
/usr/share/fish/vendor_completions.d/tidectl.fish
/usr/share/zsh/site-functions/_tidectl
/usr/share/doc/tidemq-tools
/usr/share/man/man1/*
/usr/share/tidemq
%license /usr/share/licenses/tidemq

# The package of one role. Its node is stopped only when the package is removed, never for an upgrade.
# The unit reloads with kill, which is in util-linux.
%define role() %{expand:
%%package %1
Summary: The %2 node of TideMQ
AutoReqProv: no
Requires: tidemq-tools = %{version}-%{release}, util-linux
Requires(pre): /usr/sbin/useradd, /usr/sbin/groupadd

%%description %1
This package has the %2 node of TideMQ, with its systemd unit and settings.

%%pre %1
getent group tidemq >/dev/null || groupadd --system tidemq
getent passwd tidemq >/dev/null ||
    useradd --system --gid tidemq --home-dir /var/lib/tidemq --shell /sbin/nologin --comment TideMQ tidemq

%%post %1
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%%preun %1
if [ "$1" = 0 ]; then
    [ ! -d /run/systemd/system ] || systemctl stop tidemq-%1.service || true
    rm -f /etc/systemd/system/multi-user.target.wants/tidemq-%1.service
fi

%%postun %1
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true

%%files %1
%%defattr(-,root,root)
/usr/bin/tidemq-%1
/usr/libexec/tidemq/tidemq-%1
/usr/lib/systemd/system/tidemq-%1.service
%%config(noreplace) %%attr(0640,root,tidemq) /etc/tidemq/%1.conf
%%dir %%attr(0700,tidemq,tidemq) /var/lib/tidemq/%1
}

%role meta metadata
%role compute compute
%role storage storage
%dir %attr(2750,root,tidemq) /etc/tidemq/bucket
