# Steps that start a store or an emulator for their tests. Sourced by .ci/run.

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
	go test -race -c -o "$dir/postgres.test" -tags postgres ./persistence/journal/postgres
	go test -race -c -o "$dir/dynamodb.test" -tags dynamodb ./persistence/journal/dynamodb
	# These are built without the race detector, which crashes in virtual time; see the function race.
	go test -c -o "$dir/postgres-years.test" -tags postgres ./persistence/journal/postgres
	go test -c -o "$dir/dynamodb-years.test" -tags dynamodb ./persistence/journal/dynamodb
	go test -c -o "$dir/moves.test" -tags postgres ./persistence/journal/dynamodb
	go test -c -o "$dir/dynamoview.test" -tags dynamodb ./persistence/projection/dynamoview
	go test -race -c -o "$dir/statement.test" -tags dynamodb ./cmd/demo-bank/internal/statement
	go test -c -o "$dir/compat.test" -tags compat,dynamodb ./internal/compat
	go test -c -o "$dir/sqlite.test" -tags fulldisk ./persistence/journal/sqlite
	stores_disk
	local -A jobs=()
	for job in postgres dynalite moto; do
		"stores_$job" >"$dir/$job.log" 2>&1 &
		jobs[$job]=$!
	done
	for job in postgres dynalite moto; do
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
	HOLDFAST_SMALL_DISK=$PWD/.bin/stores/disk unshare "$as" bash -c 'mount -t tmpfs -o size=8m tmpfs "$HOLDFAST_SMALL_DISK" &&
		exec .bin/stores/sqlite.test -test.v -test.run "^TestARealDisk"' | grep -E 'full disk: ' ||
		die "the test on a full disk failed, or may not mount a file system here"
}

# tests PACKAGE ARGS... runs a store's test binary in its package directory.
tests() {
	local binary=$PWD/.bin/stores/$1.test
	cd "persistence/journal/$1"
	shift
	"$binary" -test.v -test.timeout 40m "$@"
}

# The tests start and stop their own server, which runs as an unprivileged user.
stores_postgres() {
	(tests postgres -test.skip 'ForYears$') && years postgres &&
		pg_virtualenv -t .bin/stores/moves.test -test.v -test.timeout 20m -test.run '^TestMoveWithPostgreSQL$'
}

# years PACKAGE runs the tests that use the store for two years of virtual time.
years() {
	(cd "persistence/journal/$1" && "../../../.bin/stores/$1-years.test" -test.v -test.timeout 40m -test.run 'ForYears$')
}

stores_dynalite() {
	DYNAMODB_TESTS='OnTheService|SurviveKill' on_dynalite dynamodb_tests_and_bank
}

# on_dynalite CHECK starts dynalite, and calls CHECK with its URL. It ignores ECONNRESET, because dynalite would
# otherwise exit when a client is killed during a request.
on_dynalite() {
	on_emulator dynalite "$1" node -e '
		process.on("uncaughtException", (e) => { if (e.code !== "ECONNRESET") { console.error(e); process.exit(1) } })
		require(process.argv[1])({ createTableMs: 0 }).listen(Number(process.argv[2]), "127.0.0.1")
	' "$PWD/.bin/emulators/dynalite/node_modules/dynalite"
}

stores_moto() {
	local dir=$PWD/.bin/emulators
	# moto measures binary attributes in base64, so its items hold less data. Its conditional writes are not
	# atomic, so requests are serialized with a lock.
	DYNAMODB_TESTS=OnTheService HOLDFAST_DYNAMODB_TRANSACTIONS=required HOLDFAST_DYNAMODB_CONTENT=290000 on_emulator moto dynamodb_tests_and_views "$dir/moto/bin/python" -c "$(cat <<-'END'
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

dynamodb_tests() {
	HOLDFAST_DYNAMODB_ENDPOINT=$1 tests dynamodb -test.run "$DYNAMODB_TESTS"
}

# The bank tests run only on dynalite, because a bank polls its journal faster than moto can respond.
dynamodb_tests_and_bank() {
	HOLDFAST_DYNAMODB_ENDPOINT=$1 .bin/stores/statement.test -test.v -test.timeout 10m &&
		(cd internal/compat && HOLDFAST_DYNAMODB_ENDPOINT=$1 ../../.bin/stores/compat.test -test.v -test.timeout 60m -test.run DynamoDB) &&
		(dynamodb_tests "$1") && HOLDFAST_DYNAMODB_ENDPOINT=$1 years dynamodb && HOLDFAST_DYNAMODB_ENDPOINT=$1 idle_hour
}

# Measures the cost of a cluster on DynamoDB, including a full idle hour of virtual time.
idle_hour() {
	(cd persistence/journal/dynamodb && HOLDFAST_TEST_IDLE=1h ../../../.bin/stores/dynamodb-years.test -test.v -test.run '^TestCostOfCluster$|^TestCostOfWorkflows$')
}

# The view tests run on moto, because they may need transactions, which dynalite does not support.
dynamodb_tests_and_views() {
	HOLDFAST_DYNAMODB_ENDPOINT=$1 .bin/stores/dynamoview.test -test.v -test.run OnTheService &&
		HOLDFAST_DYNAMODB_ENDPOINT=$1 .bin/stores/statement.test -test.v -test.run OnTheService &&
		dynamodb_tests "$1"
}

# on_emulator NAME CHECK COMMAND... runs COMMAND with a free port as its last argument, calls CHECK with the emulator's
# URL, and then stops the emulator.
on_emulator() (
	name=$1 check=$2
	shift 2
	port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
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
	"$check" "http://127.0.0.1:$port" ||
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
		go test -count 1 -p 1 -tags aws -timeout 30m ./bootstrap/ecstask ./chaos/onecs ./deploy/ecs
}

# Runs the benchmark comparison with Apache Pekko, which is installed from Maven Central. It takes about five
# minutes.
step_pekko() {
	need_postgresql
	debian javac default-jdk-headless
	debian mvn maven
	pg_virtualenv -t -o fsync=on go test -run '^$' -bench . -benchtime 1x -timeout 30m -v ./bench/pekko
}
