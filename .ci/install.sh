# Installs the tools that the steps need, with the standard package managers. Sourced by .ci/run.

die() {
	echo "ci: $*" >&2
	exit 1
}

# debian FILE PACKAGE... installs the packages unless FILE exists as a file or a command.
debian() {
	local want=$1
	shift
	installed "$want" && return
	command -v apt-get >/dev/null || die "$want is missing, and so is apt-get: install $*"
	[ "$(id -u)" = 0 ] || die "$want is missing: run 'sudo apt-get install $*'"
	mkdir -p .bin
	(
		flock 9 # a concurrent step may also be installing packages
		installed "$want" && exit
		[ -n "$(find .bin/debian.lists -mmin -60 2>/dev/null)" ] || { apt-get update -qq && touch .bin/debian.lists; }
		DEBIAN_FRONTEND=noninteractive apt-get install -qq -y -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=600 --no-install-recommends "$@"
	) 9>.bin/debian.lock
}

installed() { [ -e "$1" ] || type -P "$1" >/dev/null; }

# python NAME PACKAGE... installs Python packages into .bin/emulators/NAME.
python() {
	local dir=$PWD/.bin/emulators/$1
	shift
	debian python3 python3 python3-venv
	python3 -c 'import ensurepip' 2>/dev/null || debian /no/ensurepip python3-venv
	[ -e "$dir/installed" ] && [ "$(cat "$dir/installed")" = "$*" ] && return
	rm -rf "$dir"
	python3 -m venv "$dir"
	"$dir/bin/pip" install -q "$@"
	echo "$*" >"$dir/installed"
}

# node_package NAME PACKAGE installs an npm package into .bin/emulators/NAME.
node_package() {
	local dir=$PWD/.bin/emulators/$1
	debian npm nodejs npm
	[ -e "$dir/node_modules/.package-lock.json" ] || npm install --no-audit --no-fund --silent --prefix "$dir" "$2"
}

need_postgresql() { ls /usr/lib/postgresql/*/bin/initdb >/dev/null 2>&1 || debian initdb postgresql; }
need_pgbouncer() { debian /usr/sbin/pgbouncer pgbouncer; }
need_chromium() { [ -n "${CHROME_PATH:-}" ] || debian chromium chromium fonts-dejavu-core; }
need_axe() { node_package axe axe-core@4.14.1; }
need_dynalite() { node_package dynalite dynalite@4.0.0; }
need_moto() { python moto 'moto[server]==5.2.5'; }
need_validators() {
	python cfn-lint 'cfn-lint==1.58.0'
	node_package validate @aws/cloudformation-validate@1.9.0-beta
}

need_site() { python site 'zensical==0.1.6'; }

# use_wine prepares a Windows installation in .bin/wine, and selects it for the rest of a step.
use_wine() {
	debian wine wine wine64
	debian curl curl
	debian python3 python3
	export WINEPREFIX=$PWD/.bin/wine WINEDEBUG=-all
	export WINEDLLOVERRIDES='mscoree,mshtml=' # otherwise Wine offers to download .NET and a browser
	export LC_ALL=C.UTF-8                     # the encoding of file names

	local library=$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll
	[ ! -e "$library" ] || return 0
	mkdir -p "$WINEPREFIX"
	wineboot --init
	[ -e "$library" ] || python3 .ci/wine-prng.py "$library"
}

# Builds a Kubernetes control plane from source. This takes twenty minutes on two cores, once per version.
need_kubernetes() {
	local dir=$HOLDFAST_CI_CACHE/kubernetes crds=github.com/prometheus-operator/prometheus-operator@v0.92.1 sources
	sources=$(cat .ci/kubernetes/*.* .ci/kubernetes/*/* <(echo "$crds") | sha256sum)
	[ "$(cat "$dir/built" 2>/dev/null)" = "$sources" ] && return
	mkdir -p "$dir"
	rm -rf "$dir/source"
	cp -r .ci/kubernetes "$dir/source"
	(
		cd "$dir/source"
		go mod tidy
		go build -ldflags='-s -w' -o "$dir/" k8s.io/kubernetes/cmd/kube-apiserver k8s.io/kubernetes/cmd/kubectl ./controllers
		cd etcd
		go mod tidy
		go build -ldflags='-s -w' -o "$dir/etcd" .
		# The custom resource definitions of the Prometheus operator.
		cp "$(go mod download -json "$crds" | sed -n 's/^\t"Dir": "\(.*\)",$/\1/p')/example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml" "$dir/"
	)
	rm -rf "$dir/source"
	echo "$sources" >"$dir/built"
}

# Links the pinned linter into .bin. Compiling it takes a few minutes, once per machine.
need_linter() {
	local version=v2.15.0 dir
	dir=$HOLDFAST_CI_CACHE/golangci-lint-$version-$(go env GOVERSION)
	mkdir -p .bin "$dir"
	(
		flock 9 # a concurrent step may also be installing it
		[ -x "$dir/golangci-lint" ] || GOBIN=$dir go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$version"
		[ .bin/golangci-lint -ef "$dir/golangci-lint" ] || ln -sf "$dir/golangci-lint" .bin/
	) 9>"$dir/lock"
}

step_tools() {
	command -v go >/dev/null || die "go is missing: install the version that go.mod names"
	go version
	debian git git
	debian gcc gcc libc6-dev
	debian protoc protobuf-compiler libprotobuf-dev
	debian /usr/include/google/protobuf/timestamp.proto libprotobuf-dev
	protoc --version
	go mod download
}

# Installs the other tools of the required checks.
step_services() {
	need_linter
	need_postgresql
	need_dynalite
	need_validators
	need_site
}
