#!/usr/bin/env bash
# Packs what the test image adds to the production image: bash, BusyBox, netcat, kbench, and the scripts of this directory.
#
#   layer.sh ARCH KBENCH OUT.tar
#
# The packages come from this machine's APT sources. It needs no root. The exit code is 3 if they are not available.
set -euo pipefail
here=$(dirname "$(realpath "$0")") arch=$1 kbench=$(realpath "$2") out=$(realpath "$3")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
umask 022

mkdir -p lists/partial root/usr/{bin,sbin,lib,lib64,libexec}
apt=(apt-get -qq -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o "APT::Sandbox::User=$(id -un)"
	-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" -o Dir::State::Status=/dev/null)
"${apt[@]}" update || true # an unrelated source may fail
"${apt[@]}" download bash busybox netcat-openbsd libc6 libtinfo6 libbsd0 libmd0 || exit 3

cd root
ln -s usr/{bin,lib,lib64} .
for file in ../*.deb; do
	dpkg-deb --fsys-tarfile "$file" | tar -x --keep-directory-symlink --exclude={./etc,gconv,locale,man,'*.gz'}
	dpkg-deb --field "$file" Package Version Source >>usr/share/doc/packages
done
install -D -m 644 -t usr/share/common-licenses /usr/share/common-licenses/{GPL-2,GPL-3,LGPL-2.1}
install "$kbench" usr/bin/kbench
install "$here"/{launch,tools}.sh usr/libexec/
ln -s nc.openbsd usr/bin/nc
ln -s bash usr/bin/sh
for name in awk base64 basename cat chmod chown cp cut date df dirname du echo egrep env expr false find grep gzip head hostname id kill \
	less ln ls mkdir mktemp mv netstat printf ps rm sed seq sleep sort tail tar tee test timeout touch tr true uniq vi wc wget which xargs; do
	ln -s busybox "usr/bin/$name"
done
for name in cub zookeeper-server-start kafka-{topics,broker-api-versions,cluster,metadata-quorum,configs,storage}{,.sh}; do
	ln -s ../libexec/tools.sh "usr/bin/$name"
done
mkdir -p opt/{,bitnami/}kafka etc/kafka/{docker,secrets} etc/confluent/docker
for home in opt/{,bitnami/}kafka; do ln -s /usr/bin "$home/bin"; done
for path in etc/kafka/docker/run etc/confluent/docker/launch; do ln -s /usr/libexec/launch.sh "$path"; done

# Testcontainers edits Confluent's start scripts before it runs them, as whichever user the container has.
confluent=etc/confluent/docker
for name in bash-config configure ensure run; do echo '#!/bin/bash' >$confluent/$name; done
echo "/$confluent/configure && /$confluent/ensure && exec /$confluent/launch" >>$confluent/run
chmod 777 $confluent $confluent/{bash-config,configure,ensure,run}
chmod 777 opt/kafka # its module for Rust writes a start script there
install -m 666 /dev/null zookeeper.properties # it also writes this file, in the working directory

tar --sort=name --mtime="@${SOURCE_DATE_EPOCH:-0}" --owner=0 --group=0 --numeric-owner -cf "$out" -- *
