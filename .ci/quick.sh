# The steps that every change passes. Sourced by .ci/run.

step_format() {
	local files
	files=$(git ls-files '*.go' | xargs -r gofmt -l)
	[ -z "$files" ] || die "run 'make fmt'; not formatted:"$'\n'"$files"
}

step_modules() {
	go mod tidy -diff
	go mod verify
	local module # of benchmarks that nobody else needs
	for module in $(git ls-files 'bench/*/go.mod'); do
		(cd "$(dirname "$module")" && go mod tidy -diff) || die "run 'go mod tidy' in $(dirname "$module")"
	done
}

step_generated() {
	proto/generate.sh
	git diff --exit-code -- proto || die "run 'make generate' and commit the result"
	local new
	new=$(git ls-files --others --exclude-standard -- proto)
	[ -z "$new" ] || die "generated but not committed: $new"
}

# Without tags, and with all of them, of which .golangci.yml has the list.
step_vet() {
	go vet ./...
	go vet -tags "$(sed -nE 's/^ *build-tags: \[(.*)\]/\1/p' .golangci.yml | tr -d ' ')" ./...
}

# Type-checks the module for macOS and Windows, and package app with its build tags. The step build also generates the code.
step_cross() {
	go test -count=1 -tags cross -run '^TestOtherPlatforms$' ./internal/archtest
}

step_lint() {
	.bin/golangci-lint config verify
	.bin/golangci-lint run --allow-parallel-runners ./...
}

# The README's test command. Among others it kills the nodes of a bank (cmd/demo-bank, chaos).
step_test() {
	GOFLAGS="$(go env GOFLAGS) -timeout=30m" go test ./... # the machine may be slow
}

# The race detector on the packages that ship in a node and import sync, including internal ones. Tests that pass a lot of virtual
# time are left to race-all, because the race detector makes them ten times slower.
step_race() {
	local all skip='AreSpreadByMeasuredLoad|DecideWhichSideSurvives|WhileLeaderRenewsLease|AreListedWhereverTheyAre|AFloodOfStarts|OfEndedWorkflowsAreDeleted|OnlyAboutSilentMembers|FlappingLink'
	mapfile -t all < <(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{join .Imports " "}} {{end}}' ./... |
		awk '/ sync(\/atomic)? / && $1 !~ /\/(bench|chaos|cmd|ecslab|proto|internal\/(compat|sim|testkit))(\/|$)/ && $1 !~ /test$/ {print $1}')
	race -skip "$skip" "${all[@]}"
}

# race [-skip TESTS] PACKAGE... tests them with the race detector. With several processors it crashes itself in virtual time: two
# of them use one of its contexts (golang/go#78156).
race() {
	local virtual real skip=() failed=0
	if [ "$1" = -skip ]; then
		skip=(-skip "$2")
		shift 2
	fi
	export HOLDFAST_PROTOCOL_HISTORIES=20 # one history is one goroutine
	export HOLDFAST_FORMATION_RUNS=2      # each is thirty nodes, and the step test has more
	mapfile -t virtual < <(go list -f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} {{join .Imports " "}} ' "$@" |
		awk '/ testing\/synctest /{print $1}')
	mapfile -t real < <(printf '%s\n' "$@" "${virtual[@]}" | sort | uniq -u)
	[ ${#virtual[@]} -gt 0 ] && [ ${#real[@]} -gt 0 ] || die "no package with, or none without, virtual time found"
	go test -race -timeout 30m -cpu 1 "${skip[@]}" "${virtual[@]}" || failed=1
	go test -race -timeout 30m "${skip[@]}" "${real[@]}" || failed=1
	return $failed
}

# What the tests of all packages do for the stores that need no server: every store keeps the contract of journaltest. And the bank
# runs with each login to PostgreSQL that the guides describe, and bank and chat on DynamoDB with what the role of their tasks allows.
step_journals() {
	need_postgresql
	go test -count=1 -v -tags postgres -timeout 30m -run 'Conforms$|^TestTheBankRunsWithEachLogin' ./persistence/journal/postgres | verdict
	pg_virtualenv go test -count=1 -tags postgres -run 'OnPostgreSQL$' ./internal/call/requestlog ./internal/nodetest/privacy
	need_dynalite
	go test -c -o .bin/dynamodb.test -tags dynamodb ./persistence/journal/dynamodb
	on_dynalite conforms_and_roles
}

conforms_and_roles() {
	conforms "$1" &&
		HOLDFAST_DYNAMODB_ENDPOINT=$1 go test -count=1 -tags dynamodb -timeout 30m ./deploy/ecs ./internal/call/requestlog ./internal/nodetest/privacy
}

conforms() {
	(cd persistence/journal/dynamodb && HOLDFAST_DYNAMODB_ENDPOINT=$1 ../../../.bin/dynamodb.test -test.v -test.timeout 30m -test.run 'ConformsOnTheService$') | verdict
}

# verdict leaves out which tests begin, and fails when the race of owners, the heart of the contract, did not run.
verdict() {
	awk '!/^ *=== / {print} /race of owners: / {ran = 1} END {exit !ran}'
}

# The example that is a module of its own. Its test kills each node while customers place orders.
step_shop() {
	cd examples/shop
	go mod tidy -diff || die "run 'go mod tidy' in examples/shop"
	go vet ./...
	../../.bin/golangci-lint run --allow-parallel-runners ./...
	go test -count=1 -timeout 30m ./... # the machine may be slow
}

# The analyzer, which is a module of its own. It must report nothing for the demos and examples, in each way of running it.
step_holdfastvet() (
	tool=$PWD/.bin/holdfastvet
	(
		cd holdfastvet
		go mod tidy -diff || die "run 'go mod tidy' in holdfastvet"
		go vet ./...
		../.bin/golangci-lint run --allow-parallel-runners ./...
		go test -count=1 ./...
		go build -o "$tool" .
	)
	"$tool" ./cmd/... ./examples/... ./internal/compat/...
	(cd examples/shop && go vet -vettool="$tool" ./...)
	temp=$(mktemp -d)
	trap 'rm -rf "$temp"' EXIT
	module=github.com/holdfast-go/holdfast/holdfastvet source=$PWD/holdfastvet
	(
		cd "$temp"
		cp "$source/go.sum" .
		echo 'package visits' >visits.go
		go mod init example.com/visits
		go mod edit -replace=$module="$source"
		go get -tool $module@v0.0.0
		go tool holdfastvet ./...
	)
	# go vet must also follow calls into other packages.
	! found=$(go vet -vettool="$tool" ./internal/testkit/vetcases/testdata/determinism 2>&1) && grep -q 'via helpers.Stamp' <<<"$found" ||
		die "go vet did not report the planted mistakes: $found"
)

# Pages in a headless Chromium; what they looked like is in .screenshots afterwards.
step_browser() {
	need_chromium
	need_axe
	local files names packages
	mapfile -t files < <(git grep -lE '^//go:build .*\bbrowser\b' -- '*_test.go')
	[ ${#files[@]} -gt 0 ] || die "no test has the build tag browser: the pages must have some"
	mapfile -t packages < <(dirname "${files[@]}" | sort -u | sed 's|^|./|')
	names=$(grep -ohE '^func Test[A-Za-z0-9_]+' "${files[@]}" | sed 's/^func //' | sort -u | paste -sd '|')
	rm -rf .screenshots
	go test -count=1 -tags browser -timeout 30m -run "^($names)\$" "${packages[@]}" # the others run in the step test
	[ -n "$(ls .screenshots 2>/dev/null)" ] || die "the tests took no screenshot"
	ls .screenshots
}

# Templates by two validators whose every warning fails, and the systemd unit of the manual.
step_templates() {
	local dir=$PWD/.bin/emulators
	need_validators
	"$dir/cfn-lint/bin/cfn-lint" --non-zero-exit-code warning deploy/ecs/*.yaml
	NODE_PATH=$dir/validate/node_modules node deploy/ecs/validate.cjs deploy/ecs/*.yaml
	debian systemd-analyze systemd
	sed -n '/^```ini/,/^```$/ { /^```/!p }' docs/how-to/find-nodes.md | sed "s|/usr/local/bin/demo-bank|$(type -P true)|" >.bin/bank.service
	grep -q ExecStart .bin/bank.service || die "docs/how-to/find-nodes.md has no unit"
	local said
	said=$(systemd-analyze verify "$PWD/.bin/bank.service" 2>&1) && [ -z "$said" ] || die "the unit of docs/how-to/find-nodes.md: $said"
}

# The checks of docs/reference/compatibility.md that need a PostgreSQL server, or the release itself from the history; the
# others run with all tests.
step_compat() {
	need_postgresql
	pg_virtualenv go test -count=1 -tags compat -timeout 30m -run 'PostgreSQL|SideBySide|AtTheRelease|ByRelease1' ./internal/compat
}

# The manual as a site with search, in .bin/site/site, made of docs/ as it is: a broken link fails. GitHub shows the same files, so
# links to the code are relative, too; in the site they lead to GitHub. The workflows that publish it are checked here.
step_site() {
	need_site
	go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml
	local dir=$PWD/.bin/site section title nav='"README.md", "invariants.md"' code=https://github.com/holdfast-go/holdfast/blob/main/
	rm -rf "$dir"
	mkdir -p "$dir"
	cp -r docs "$dir/docs"
	find "$dir/docs" -name '*.go' -delete
	sed -i "s|](\.\./|]($code|g" "$dir"/docs/*.md
	sed -i "s|](\.\./\.\./|]($code|g" "$dir"/docs/*/*.md
	for section in tutorial how-to explanation reference adr; do
		title=${section/adr/decisions}
		nav+=", {\"$(tr - ' ' <<<"${title^}")\" = [$(cd "$dir/docs" && printf '"%s", ' "$section"/*.md)]}"
	done
	sed "s|^nav = .*|nav = [$nav]|" .ci/site.toml >"$dir/zensical.toml"
	NO_COLOR=1 .bin/emulators/site/bin/zensical build --strict --config-file "$dir/zensical.toml"
	[ -s "$dir/site/search.json" ] || die "the site has no search"
}
