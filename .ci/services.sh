# Steps that start a store or an emulator for their tests. Sourced by .ci/run.

# Tests the request log and erasure on PostgreSQL and DynamoDB, and runs both demos with only the permissions of their
# task role. It also tests the column types of views on PostgreSQL.
step_journals() {
	with_postgresql go test -count=1 -tags postgres -run 'OnPostgreSQL$' ./api ./internal/call/requestlog ./internal/dev/nodetest/privacy
	on_dynalite dynamodb_roles
}

dynamodb_roles() {
	go test -count=1 -tags dynamodb -timeout 30m ./deploy/ecs ./internal/call/requestlog ./internal/dev/nodetest/privacy
}

# Runs the store tests that need an external server or a dedicated disk. The three servers are tested
# concurrently, because their tests spend most of their time waiting.
step_stores() {
	local dir=$PWD/.bin/stores job failed=0
	rm -rf "$dir"
	mkdir -p "$dir"
	need_postgresql
	need_pgbouncer
	need_dynalite
	need_moto
	step_journals
	stores_disk
	local -A jobs=()
	for job in stores_postgres stores_dynalite stores_moto; do
		"$job" >"$dir/$job.log" 2>&1 &
		jobs[$job]=$!
	done
	for job in stores_postgres stores_dynalite stores_moto; do
		if wait "${jobs[$job]}"; then
			echo "-- $job: ok"
			grep -hoE 'race of owners: .*' "$dir/$job.log" || failed=1 # fail unless the test of competing owners has run
		else
			failed=1
			echo "-- $job: FAILED"
			grep -vE '^ *(=== |--- PASS)' "$dir/$job.log" || true
		fi
	done
	return $failed
}

# Tests SQLite on a full disk, using an 8 MB file system in a private mount namespace.
stores_disk() {
	local as=-Urm
	[ "$(id -u)" != 0 ] || as=-m
	mkdir .bin/stores/disk
	export HOLDFAST_SMALL_DISK=$PWD/.bin/stores/disk
	local on_small_disk="unshare $as sh -c 'mount -t tmpfs -o size=8m tmpfs \"\$HOLDFAST_SMALL_DISK\" && exec \"\$@\"' sh"
	go test -count=1 -v -exec "$on_small_disk" -tags fulldisk -run '^TestRealFullDisk' ./persistence/journal/sqlite | grep -E 'full disk: ' ||
		die "the test on a full disk failed, or may not mount a file system here"
}

# The tests start and stop their own server. Those that use virtual time run without the race detector; see the
# function race_test.
stores_postgres() {
	CGO_ENABLED=1 go test -count=1 -v -race -exec 'env CGO_ENABLED=0' -tags postgres -timeout 40m -skip 'ForYears$' ./persistence/journal/postgres &&
		go test -count=1 -v -tags postgres -timeout 40m -run 'ForYears$' ./persistence/journal/postgres &&
		go test -count=1 -tags postgres ./examples/embedded &&
		go test -count=1 -tags postgres -run PostgreSQL ./cmd/holdfast &&
		with_postgresql go test -count=1 -v -tags postgres -timeout 20m -run '^TestMoveWithPostgreSQL$' ./persistence/journal/dynamodb
}

# Runs the store's tests on conda-forge's build of the newest supported PostgreSQL. The other steps use Debian's.
step_postgresql-newest() (
	command -v micromamba >/dev/null || die "micromamba is missing: install it to get PostgreSQL from conda-forge"
	need_pgbouncer
	dir=$(mktemp -d)
	trap 'rm -rf "$dir"' EXIT
	chmod a+rx "$dir" # the server does not run as root
	micromamba create --quiet --yes --prefix "$dir/server" --override-channels --channel conda-forge postgresql=18.6
	export HOLDFAST_TEST_POSTGRES_BIN=$dir/server/bin
	"$HOLDFAST_TEST_POSTGRES_BIN/postgres" --version
	go test -count=1 -v -tags postgres -timeout 60m ./persistence/journal/postgres | filter_results
)

stores_dynalite() {
	on_dynalite dynamodb_tests_and_bank
}

# on_dynalite CHECK starts dynalite, and calls CHECK as on_emulator does. It ignores ECONNRESET, because dynalite would
# otherwise exit when a client is killed during a request.
on_dynalite() {
	need_dynalite
	on_emulator dynalite "$1" node -e '
		process.on("uncaughtException", (e) => { if (e.code !== "ECONNRESET") { console.error(e); process.exit(1) } })
		require(process.argv[1])({ createTableMs: 0 }).listen(Number(process.argv[2]), "127.0.0.1")
	' "$PWD/.bin/emulators/dynalite/node_modules/dynalite"
}

stores_moto() {
	local dir=$PWD/.bin/emulators
	# moto measures binary attributes in base64, so its items hold less data. Its conditional writes are not
	# atomic, so requests are serialized with a lock.
	HOLDFAST_DYNAMODB_TRANSACTIONS=required HOLDFAST_DYNAMODB_CONTENT=290000 on_emulator moto dynamodb_tests_and_views "$dir/moto/bin/python" -c "$(cat <<-'END'
		import logging, sys, threading
		from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
		from werkzeug.serving import run_simple
		logging.getLogger("werkzeug").setLevel(logging.WARNING)
		app, lock = DomainDispatcherApplication(create_backend_app), threading.Lock()
		def one_at_a_time(environ, start):
		    with lock:
		        return [b"".join(app(environ, start))]
		run_simple("127.0.0.1", int(sys.argv[1]), one_at_a_time, threaded=True)
	END
	)"
}

# The bank tests run only on dynalite, because a bank polls its journal faster than moto can respond. The last command
# measures the cost of a cluster, including a full idle hour of virtual time.
dynamodb_tests_and_bank() {
	CGO_ENABLED=1 go test -count=1 -v -race -tags dynamodb -timeout 10m ./cmd/demo-bank/internal/statement &&
		go test -count=1 -v -tags compat,dynamodb -timeout 60m -run DynamoDB ./internal/dev/compat &&
		go test -count=1 -tags dynamodb -run DynamoDB ./cmd/holdfast ./api &&
		CGO_ENABLED=1 go test -count=1 -v -race -tags dynamodb -timeout 40m -run 'OnTheService|SurviveKill' ./persistence/journal/dynamodb &&
		go test -count=1 -v -tags dynamodb -timeout 40m -run 'ForYears$' ./persistence/journal/dynamodb &&
		HOLDFAST_TEST_IDLE=1h go test -count=1 -v -tags dynamodb,system -timeout 40m -run '^TestCostOfCluster$|^TestCostOfWorkflows$' ./persistence/journal/dynamodb
}

# The view tests run on moto, because they may need transactions, which dynalite does not support.
dynamodb_tests_and_views() {
	go test -count=1 -v -tags dynamodb -timeout 40m -run OnTheService ./persistence/projection/dynamoview &&
		CGO_ENABLED=1 go test -count=1 -v -race -p 1 -tags dynamodb -timeout 40m -run OnTheService ./cmd/demo-bank/internal/statement ./persistence/journal/dynamodb
}

# on_emulator NAME CHECK COMMAND... runs COMMAND with a free port as its last argument, calls CHECK with the emulator's
# URL as its argument and in HOLDFAST_DYNAMODB_ENDPOINT, and then stops the emulator.
on_emulator() (
	name=$1 check=$2
	shift 2
	reserve_ports 1
	log=$PWD/.bin/emulators/$name.log
	echo "-- $name on port $port"
	"$@" "$port" >"$log" 2>&1 &
	pid=$!
	start_of_emulator=$SECONDS
	trap 'kill "$pid" 2>/dev/null; wait "$pid" 2>/dev/null || true' EXIT
	until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
		kill -0 "$pid" 2>/dev/null && [ "$SECONDS" -lt $((start_of_emulator + 60)) ] || die "the emulator did not start: $(tail -n 5 "$log")"
		sleep 0.2
	done
	HOLDFAST_DYNAMODB_ENDPOINT=http://127.0.0.1:$port "$check" "http://127.0.0.1:$port" ||
		die "failed on $name, which $(kill -0 "$pid" 2>/dev/null && echo "still runs" || echo "has ended"): $(tail -n 5 "$log")"
)

# Tests discovery, crash detection and the deployment of the bank against an AWS emulator, with the unmodified SDK and
# aws command.
step_aws() {
	need_moto
	debian aws awscli
	on_emulator moto-aws aws_tests "$PWD/.bin/emulators/moto/bin/python" deploy/ecs/emulator.py
}

aws_tests() {
	AWS_ENDPOINT_URL=$1 AWS_REGION=eu-west-1 AWS_DEFAULT_REGION=eu-west-1 AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test \
		go test -count 1 -p 1 -tags aws -timeout 30m ./bootstrap/ecstask ./internal/dev/chaos/onecs ./deploy/ecs
}

# Imports the journal of a real Apache Pekko service, and runs the benchmark comparison with Pekko, which is installed
# from Maven Central. It takes about six minutes.
step_pekko() {
	debian javac default-jdk-headless
	debian mvn maven
	need_postgresql
	go test -count=1 -tags pekko -timeout 30m -v ./examples/from-pekko
	HOLDFAST_TEST_FSYNC=on with_postgresql go test -run '^$' -bench . -benchtime 1x -timeout 30m -v ./bench/pekko
}
