#!/usr/bin/env bash
# Runs the tests of the packages that depend on the page size as arm64 programs, on real Linux kernels in QEMU.
#
#   .ci/arm64.sh [KIB...]    page sizes; default 4 16 64
#
# PACKAGES replaces the list of packages, and TEST_FLAGS adds flags for their tests, such as -test.run=TestDrain.
#
# The kernels, with io_uring, kernel TLS and the page cache of ext4, are real. The CPU and the disk are emulated. There
# is one CPU, so the tests say nothing about speed or about arm64's memory ordering. The kernels for 4 and 16 KiB are
# those of Debian 13. Debian has none for 64 KiB, so a minimal one is built from Debian's source. The kernels are kept in
# the user's cache directory. If a package cannot be installed, the script prints the reason and exits with code 0.
set -euo pipefail
cd "$(dirname "$0")/.."

packages=${PACKAGES:-netio netio/uring sendfile pagecache engine engine/internal/disk engine/internal/partlog engine/internal/cleaner}
cache=${XDG_CACHE_HOME:-$HOME/.cache}/kserver-arm64
modules=(virtio_mmio virtio_blk crc32c_generic ext4 ghash-generic gcm tls)
# These tests take minutes under emulation: engine's sweeps on a file system in memory, and one of netio with 32,000 requests.
slow='Crash|AtEveryOperation|^Test(EveryDamageToEveryFile|DamagedSideFiles|LazyRecoveryInAnyOrder|RandomOperationsAndFaults)'
slow+='|^Test(MalformedBatchHarms|ProducersOfAllLogs|CompactionRaces|FaultDuringMove|SocketsAreBoundedInACrowd)'
# These tests of netio set timeouts of 20 to 100 ms, which an emulated client misses.
timed='^Test(IdleTimeout|InputBudget|CrowdedListenerMakesRoom)$'
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

skip() { echo "skipped: $*"; exit 0; }

# need PACKAGE... installs the packages that are missing. None of them has a service.
need() {
	dpkg -s "$@" >/dev/null 2>&1 && return
	{ apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends "$@"; } >"$work/log" 2>&1 ||
		{ tail -3 "$work/log"; skip "cannot install $*"; }
}

# trixie COMMAND... runs apt-get or apt-cache on Debian 13 for arm64, without changing this machine's package lists.
trixie() {
	"$1" -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$work/lists" \
		-o Dir::State::status=/dev/null -o Dir::Cache="$work" -o APT::Architecture=arm64 -o APT::Architectures=arm64 "${@:2}"
}

# unpack PACKAGE unpacks a package of Debian 13 into $work/PACKAGE. For a kernel's metapackage, it unpacks the kernel.
unpack() {
	local mirror kernel
	if [ ! -d "$work/lists" ]; then
		mkdir -p "$work/lists/partial"
		mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | grep -m 1 '/debian/$') || skip "apt has no Debian mirror"
		echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$work/sources.list"
		trixie apt-get update >"$work/log" 2>&1 || { tail -3 "$work/log"; skip "cannot list the packages of Debian 13"; }
	fi
	kernel=$(trixie apt-cache depends "$1" | sed -n 's/.*Depends: \(linux-image-[0-9].*\)/\1/p') || true
	(cd "$work" && trixie apt-get download "${kernel:-$1}") >"$work/log" 2>&1 || { tail -3 "$work/log"; skip "cannot download $1"; }
	dpkg-deb -x "$work/${kernel:-$1}"_*.deb "$work/$1"
}

# debian_kernel PACKAGE puts a kernel into $work/kernel, with the modules that the tests need and their load order.
debian_kernel() {
	local version
	need kmod
	unpack "$1"
	version=$(ls "$work/$1/usr/lib/modules")
	cp "$work/$1/boot/vmlinuz-$version" "$work/kernel/Image"
	depmod -b "$work/$1/usr" "$version"
	modprobe -d "$work/$1/usr" -S "$version" --show-depends -a "${modules[@]}" | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' |
		while read -r module; do
			cp "$module" "$work/kernel/modules/"
			basename "$module"
		done >"$work/kernel/modules/order"
}

# build_kernel puts a kernel with 64 KiB pages and without modules into $work/kernel.
build_kernel() {
	local option make=(make -s -C "$work/linux" ARCH=arm64 CROSS_COMPILE=aarch64-linux-gnu-)
	need gcc-aarch64-linux-gnu gcc libc6-dev make flex bison bc xz-utils
	unpack linux-source-6.12
	mkdir "$work/linux"
	tar -xf "$work"/linux-source-6.12/usr/src/linux-source-6.12.tar.xz -C "$work/linux" --strip-components 1
	for option in ARM64_64K_PAGES EXPERT CC_OPTIMIZE_FOR_SIZE PRINTK BUG MULTIUSER FUTEX EPOLL EVENTFD TIMERFD SIGNALFD IO_URING \
		POSIX_TIMERS HIGH_RES_TIMERS ADVISE_SYSCALLS CACHESTAT_SYSCALL FILE_LOCKING SHMEM TMPFS PROC_FS PROC_SYSCTL SYSFS DEVTMPFS \
		TASKSTATS TASK_XACCT TASK_IO_ACCOUNTING BINFMT_ELF BINFMT_SCRIPT BLK_DEV_INITRD TTY SERIAL_AMBA_PL011 SERIAL_AMBA_PL011_CONSOLE \
		BLOCK BLK_DEV VIRTIO_MENU VIRTIO_MMIO VIRTIO_BLK EXT4_FS NET INET UNIX TLS; do
		echo "CONFIG_$option=y"
	done >"$work/options"
	"${make[@]}" KCONFIG_ALLCONFIG="$work/options" allnoconfig
	"${make[@]}" -j "$(nproc)" Image
	cp "$work/linux/arch/arm64/boot/Image" "$work/kernel/"
	: >"$work/kernel/modules/order"
}

# need_kernel KIB makes sure that $cache/KIB has a kernel with that page size.
need_kernel() {
	[ ! -d "$cache/$1" ] || return 0
	mkdir -p "$work/kernel/modules"
	case $1 in
	4) debian_kernel linux-image-arm64 ;;
	16) debian_kernel linux-image-arm64-16k ;;
	64) build_kernel ;;
	*) echo "arm64 has no pages of $1 KiB"; exit 2 ;;
	esac
	mv "$work/kernel" "$cache/$1"
}

# build_root puts the files of the virtual machine into $work/root: busybox, the tests and the script that runs them.
build_root() {
	local package
	mkdir -p "$work"/root/{bin,dev,proc,sys,tmp}
	[ -e "$cache/busybox" ] || { unpack busybox-static; cp "$work/busybox-static/usr/bin/busybox" "$cache/"; }
	cp "$cache/busybox" "$work/root/bin/"
	for package in $packages; do
		GOARCH=arm64 CGO_ENABLED=0 go test -c -tags e2e -vet=off -o "$work/root/$package/test" "./$package"
		[ ! -d "$package/testdata" ] || cp -r "$package/testdata" "$work/root/$package/"
	done
	cat >"$work/root/init" <<-INIT
		#!/bin/busybox sh
		/bin/busybox --install -s /bin
		for module in \$(cat /modules/order); do insmod /modules/\$module; done
		mount -t proc none /proc
		mount -t sysfs none /sys
		mount -t devtmpfs none /dev
		mount -t ext4 /dev/vda /tmp || poweroff -f
		ifconfig lo 127.0.0.1 up
		date -s @$(date +%s) >/dev/null # the minimal kernel has no driver for the clock
		ulimit -n 65536
		echo "Linux \$(uname -rm), pages of \$(stat -f -c %S /dev) bytes" # a block of devtmpfs is a page
		failed=
		for package in $packages; do
			cd /\$package
			[ \$package = netio ] && serial=-test.parallel=1 || serial= # its tests would miss their timeouts on an emulated CPU
			NETIO_TEST_KERNEL_TLS=1 /\$package/test \$serial -test.short -test.skip '$slow|$timed' -test.timeout 45m ${TEST_FLAGS:-} ||
				failed="\$failed \$package"
			echo "\$package finished \$(cut -d . -f 1 /proc/uptime) s after boot"
		done
		echo "failed packages:\${failed:- none}"
		poweroff -f
	INIT
	chmod +x "$work/root/init"
}

# boot KIB runs the tests on a kernel and an empty disk.
boot() {
	{ (cd "$work/root" && find . | cpio --quiet -o -H newc) && (cd "$cache/$1" && find modules | cpio --quiet -o -H newc); } >"$work/initrd"
	rm -f "$work/disk"
	mkfs.ext4 -q -b 4096 "$work/disk" 8G >/dev/null
	timeout --foreground 1h qemu-system-aarch64 -machine virt -cpu neoverse-n1 -m 3G -nodefaults -no-reboot -display none -serial stdio \
		-drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device virtio-blk-device,drive=disk \
		-kernel "$cache/$1/Image" -initrd "$work/initrd" -append "console=ttyAMA0 quiet panic=-1" </dev/null |
		sed -u 's/\r$//' | tee "$work/output"
	grep -q "pages of $(($1 << 10)) bytes" "$work/output" && grep -q '^failed packages: none' "$work/output"
}

command -v apt-get >/dev/null || skip "this is not Debian"
need qemu-system-arm cpio e2fsprogs
[ $# -gt 0 ] || set -- 4 16 64
mkdir -p "$cache"
for size in "$@"; do need_kernel "$size"; done
build_root
status=0
for size in "$@"; do
	echo "=== pages of $size KiB"
	boot "$size" || status=1
done
exit $status
