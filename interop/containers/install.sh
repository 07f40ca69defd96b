#!/usr/bin/env bash
# install.sh DIRECTORY installs Testcontainers for Java, Python, Node and Go there, for run.sh.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
mkdir -p "$1/go"
cd "$1"
mvn -q -B -f "$here/pom.xml" dependency:copy-dependencies -DoutputDirectory="$PWD/jars"
python3 -m venv venv
venv/bin/pip install -q --disable-pip-version-check -r "$here/requirements.txt"
npm install --prefix . --no-audit --no-fund --ignore-scripts --loglevel=error @testcontainers/kafka@12.2.0 testcontainers@12.2.2 \
	"node-runtime@npm:node-linux-$(node -p process.arch)@22.23.3"
sed 1,2d "$here/module.go" >go/main.go
printf 'module containers\ngo 1.26\nrequire github.com/testcontainers/testcontainers-go/modules/kafka v0.40.0\n' >go/go.mod
go build -C go -mod=mod -o module .
