#!/usr/bin/env bash
# Runs tests of netio in a small virtual machine with Debian's kernel, which can encrypt TLS, and prints how many bytes
# each send path carried. The machine is emulated, so it needs no privileges; its speed is not representative.
#
#   netio/kerneltls.sh [PATTERN]    tests to run, as for go test -run
#
# It takes qemu-system-x86, the kernel and busybox-static from Debian's packages. Without them it is skipped, with
# exit code 0 and the reason.
set -euo pipefail
cd "$(dirname "$0")/.."

tests='TestKernel|TestFullSockets|TestShutdown/TLS|TestShutdownWithSlowReader/TLS|TestKey|TestCloseNotify|TestForged|TestPipelining/TLS'
pattern=${1:-"$tests|TestHalfCloseWithFullSocket/./TLS|TestEndWithUnacknowledgedOutput/./TLS"}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

skip() { echo "skipped: $*"; exit 0; }

[ "$(uname -m)" = x86_64 ] || skip "the kernel's package is for x86_64"
command -v apt-get dpkg-deb >/dev/null || skip "this is not Debian"
if ! command -v qemu-system-x86_64 >/dev/null; then
	[ "$(id -u)" = 0 ] || skip "qemu-system-x86 is not installed"
	{ apt-get update && apt-get install -y --no-install-recommends qemu-system-x86; } >"$work/apt" 2>&1 ||
		{ tail -3 "$work/apt"; skip "qemu-system-x86 cannot be had"; }
fi
kernel_package() { apt-cache depends linux-image-cloud-amd64 2>/dev/null | sed -n 's/.*Depends: \(linux-image-[0-9].*\)/\1/p'; }
kernel=$(kernel_package)
if [ -z "$kernel" ] && [ "$(id -u)" = 0 ]; then # the lists of packages may be missing
	apt-get update >"$work/apt" 2>&1 || true
	kernel=$(kernel_package)
fi
[ -n "$kernel" ] || skip "there is no package linux-image-cloud-amd64"
(cd "$work" && apt-get download "$kernel" busybox-static) >"$work/apt" 2>&1 ||
	{ tail -3 "$work/apt"; skip "the packages of the kernel and of busybox cannot be had"; }
for package in "$work"/*.deb; do
	dpkg-deb -x "$package" "$work/packages"
done

# The machine's files: busybox, the modules, the tests.
root=$work/root
mkdir -p "$root"/{bin,dev,proc,sys,tmp,modules}
cp "$work/packages/bin/busybox" "$root/bin/"
modules=(crypto/gf128mul crypto/ghash-generic crypto/ctr crypto/gcm crypto/cryptd crypto/crypto_simd arch/x86/crypto/aesni-intel net/tls/tls)
for module in "${modules[@]}"; do
	cp "$work"/packages/lib/modules/*/kernel/"$module.ko" "$root/modules/"
done
CGO_ENABLED=0 go test -c -tags e2e -o "$root/netio.test" ./netio
cat >"$root/init" <<INIT
#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc none /proc
mount -t sysfs none /sys
mount -t devtmpfs none /dev
mount -t tmpfs none /tmp
ifconfig lo 127.0.0.1 up
for module in ${modules[@]##*/}; do
	insmod /modules/\$module.ko || echo "no module \$module"
done
cd /tmp
NETIO_TEST_KERNEL_TLS=1 /netio.test -test.run '$pattern' -test.v -test.parallel 1 -test.timeout 5m
echo "tests ended with \$?"
poweroff -f
INIT
chmod +x "$root/init"
(cd "$root" && find . | "$work/packages/bin/busybox" cpio -o -H newc 2>/dev/null) >"$work/initrd"

timeout --foreground "${MACHINE_SECONDS:-300}" qemu-system-x86_64 -accel tcg,thread=multi -cpu max -smp 2 -m 1024 -nodefaults -no-reboot \
	-display none -serial stdio -kernel "$work"/packages/boot/vmlinuz-* -initrd "$work/initrd" \
	-append "console=ttyS0 quiet panic=-1" </dev/null | sed -u 's/\r$//' | tee "$work/output"
grep -q "^tests ended with 0" "$work/output"
