#!/usr/bin/env bash
# Builds the release artifacts, into dist/ or the directory given:
#
#   release/build.sh 1.2.3 [DIRECTORY]
#
# An archive, a deb and an rpm for each architecture, two container images for all of them, the Helm chart, and SHA256SUMS.
# The same version, commit and Go release give identical bytes. ARCHES="amd64" selects architectures.
# The test image also depends on the versions of some Debian packages, and is left out where APT cannot download them.
set -euo pipefail
[[ ${1:-} =~ ^v?[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] || { echo "usage: release/build.sh VERSION [DIRECTORY], with a version like 1.2.3" >&2; exit 2; }
export VERSION=${1#v}
cd "$(dirname "$0")/.."
out=$(realpath -m "${2:-dist}")
read -ra arches <<<"${ARCHES:-amd64 arm64}"
[ ! -e "$out" ] || [ -z "$(ls -A "$out")" ] || { echo "$out is not empty" >&2; exit 2; }
mkdir -p "$out"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# A checkout without git history has to supply its own timestamp.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH CGO_ENABLED=0 TZ=UTC LC_ALL=C GOFLAGS="${GOFLAGS:-} -trimpath"
umask 022

# archive DIRECTORY FILE packs a directory of $work.
archive() { tar -C "$work" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner -cf - "$1" | gzip -n9 >"$out/$2"; }

tools=$work/tools
mkdir "$tools"
go build -tags manpages -o "$tools/" ./cmd/kserver ./cmd/kbench
go build -C release -o "$tools/" ./image github.com/goreleaser/nfpm/v2/cmd/nfpm

# Files that all architectures share.
common=$work/common
mkdir -p "$common/completions" "$common/man"
cp LICENSE release/kserver.service release/server.properties "$common/"
for program in kserver kbench; do
	"$tools/$program" manpages "$common/man"
	"$tools/$program" completion bash >"$common/completions/$program.bash"
	"$tools/$program" completion fish >"$common/completions/$program.fish"
	"$tools/$program" completion zsh >"$common/completions/_$program"
done
gzip -n9 "$common"/man/*.1

# The manual keeps the layout of the repository, so that its links work. It includes the chart, whose symbolic links become files.
mkdir "$common/doc"
cp -rL --no-preserve=mode --parents $(grep -v '^#' release/manual.txt) "$common/doc/"
sed -i -E "s/^(version|appVersion): .*/\1: $VERSION/" "$common/doc/release/chart/Chart.yaml"

cp -r "$common/doc/release/chart" "$work/kserver"
archive kserver "kserver-$VERSION.tgz"

images=() test_images=()
for arch in "${arches[@]}"; do
	name=kserver-v$VERSION-linux-$arch
	cp -r "$common" "$work/$name"
	GOARCH=$arch go build -buildvcs=auto -ldflags "-s -w -X kserver/internal/version.Number=$VERSION" \
		-o "$work/$name/" ./cmd/kserver ./cmd/kbench
	archive "$name" "$name.tar.gz"
	cp -r release/package "$work/$name/"
	cat >"$work/$name/package/changelog.yaml" <<-YAML
	- semver: $VERSION
	  date: $(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)
	  packager: $(sed -n 's/^maintainer: //p' release/nfpm.yaml)
	  changes: [{note: Release $VERSION}]
	YAML
	for packager in deb rpm; do
		(cd "$work/$name" && ARCH=$arch "$tools/nfpm" package --config "$OLDPWD/release/nfpm.yaml" --packager "$packager" --target "$out/")
	done
	images+=("$arch=$work/$name/kserver")
	if release/test-image/layer.sh "$arch" "$work/$name/kbench" "$work/$arch.tar"; then
		test_images+=("$arch=$work/$name/kserver,$work/$arch.tar")
	else
		[ $? = 3 ]
		echo "warning: no test image for $arch: it needs Debian's packages from apt-get" >&2
	fi
done
"$tools/image" "$VERSION" "$SOURCE_DATE_EPOCH" release/container.properties "$out/kserver-v$VERSION-oci.tar" "${images[@]}"
[ ${#test_images[@]} = 0 ] ||
	"$tools/image" "$VERSION" "$SOURCE_DATE_EPOCH" release/container.properties "$out/kserver-test-v$VERSION-oci.tar" "${test_images[@]}"
(cd "$out" && sha256sum -- * >SHA256SUMS && cat SHA256SUMS)
