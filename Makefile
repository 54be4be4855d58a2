# Needs Go; each target reports any other missing tool.
.DEFAULT_GOAL := help
# The same settings as in .ci/run, so that both share the build cache.
export CGO_ENABLED := 0
export GOFLAGS := $(shell go env GOFLAGS 2>/dev/null) -trimpath
.PHONY: help build fmt lint quick affected test race stores dynamodb observability browser picture aws image push deploy bench recovery weight ecslab formation footprint demo generate ci

help: ## this list
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-13s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: need-go ## compile everything; the programs into .bin
	go build ./...
	go build -o .bin/demo-bank ./cmd/demo-bank
	go build -o .bin/demo-chat ./cmd/demo-chat
	go build -o .bin/holdfast ./cmd/holdfast

fmt: need-lint ## format the sources
	.bin/golangci-lint fmt ./...

lint: need-lint ## run the linters
	.bin/golangci-lint run --allow-parallel-runners ./...

quick: need-go ## run the tests that are fast enough for everyday work
	go test -short ./...

BASE ?= main
affected: need-go ## list the long steps that the changes since BASE need; RUN=1 runs them
	@go run ./internal/dev/testutil/longsteps affected '$(BASE)'
	@$(if $(filter-out 0,$(RUN)),.ci/run affected '$(BASE)')

test: need-go ## run the tests of the default tier
	go test ./...

race: need-go ## run the tests with the race detector
	@command -v gcc >/dev/null || { echo "make race: gcc is missing (Debian: apt-get install gcc libc6-dev)" >&2; exit 1; }
	.ci/run race-all

stores: need-go ## test the stores on PostgreSQL and on two emulators of DynamoDB
	@.ci/run stores

dynamodb: need-go ## run the tests that need a DynamoDB, at HOLDFAST_DYNAMODB_ENDPOINT
	@test -n "$$HOLDFAST_DYNAMODB_ENDPOINT" || { echo "make dynamodb: set HOLDFAST_DYNAMODB_ENDPOINT to an emulator, as http://127.0.0.1:8000; '.ci/run stores' starts two of its own" >&2; exit 1; }
	go test -count 1 -tags dynamodb -timeout 20m -run 'OnTheService|SurviveKill' ./persistence/journal/dynamodb
	go test -count 1 -tags dynamodb ./cmd/demo-bank/internal/statement

aws: need-go ## test discovery and deployment on an emulator of AWS
	@.ci/run aws

IMAGE ?= demo-bank:latest
image: need-go ## build the container image $(IMAGE) of the bank
	deploy/ecs/image $(IMAGE)

push: ## push $(IMAGE) to a registry that the container engine is logged in to, such as ECR
	deploy/ecs/image push $(IMAGE)

STACK ?= bank
deploy: ## deploy the bank on AWS, as deploy/ecs/up does: make deploy PARAMETERS='DesiredCount=6'
	deploy/ecs/up bank Stack=$(STACK) $(if $(filter file,$(origin IMAGE)),,Image=$(IMAGE)) $(PARAMETERS)

browser: need-go ## test the pages in a headless Chromium, which it installs or asks for; screenshots into .screenshots
	@.ci/run browser

picture: need-go ## update the screenshots of the README and the tutorial
	go test -count=1 -tags browser -run '^TestDashboardReportsKilledNode$$' ./cmd/demo-bank
	cp .screenshots/dashboard-kill.png docs/dashboard.png
	go test -count=1 -tags browser -run '^TestTutorialBankInBrowser$$' ./docs
	cp .screenshots/api-page.png docs/api-page.png

observability: need-go ## check dashboard and alerts with promtool
	@.ci/run observability

BENCHTIME ?= 1s
bench: need-go ## run the benchmarks (15 minutes)
	go test -run '^$$' -bench . -benchtime $(BENCHTIME) -timeout 30m ./bench

weight: need-go ## print the size of a minimal program
	@for tags in '' grpcnotrace,nethttpomithttp2; do \
		go build -trimpath -tags "$$tags" -ldflags='-s -w' -o .bin/smallest ./bench/smallest; \
		echo "$$(wc -c <.bin/smallest) bytes, $$(go version -m .bin/smallest | grep -c '^	dep') modules, $$(go list -tags "$$tags" -deps ./bench/smallest | wc -l) packages$${tags:+ with -tags $$tags}"; \
	done

recovery: build ## measure recovery times on Linux, as root: about 15 minutes
	go build -o .bin/recovery ./ecslab/recovery
	.bin/recovery
	.bin/recovery -starved

ecslab: need-go ## build the programs for 'sudo .bin/ecslab up'
	go build -trimpath -o .bin/ ./cmd/demo-bank ./cmd/demo-chat ./cmd/ecslab

formation: build ## start thirty nodes at once, twenty times, on Linux, as root: four minutes
	go build -o .bin/formation ./ecslab/formation
	.bin/formation
	.bin/formation -without-claim

footprint: need-go ## measure the memory of a node in 0.25 CPU and 512 MiB, on Linux, as root: a minute and a half
	go build -trimpath -tags grpcnotrace,nopgxregisterdefaulttypes,nethttpomithttp2 -ldflags='-s -w' -gcflags='github.com/aws/...=-l' -o .bin/demo-bank-image ./cmd/demo-bank
	go build -o .bin/footprint ./ecslab/footprint
	.bin/footprint -bin .bin/demo-bank-image

SEED ?= 1
MINUTES ?= 5
RATE ?= 500
.PHONY: chaos chaos-report
chaos: build ## break a bank for MINUTES with faults that overlap, chosen by SEED, at RATE requests/s, as root on Linux
	go build -o .bin/chaos ./cmd/chaos
	.bin/chaos run --scenario random --seed $(SEED) --minutes $(MINUTES) --rate $(RATE) --transfers $(CHAOS)

chaos-report: need-go ## replace the manual's chaos results with those of the last '.ci/run chaos'
	@test -f .bin/ci/chaos/passed || { echo "'.ci/run chaos' has not passed in this clone" >&2; exit 1; }
	rm -f docs/reference/chaos/*.json
	cp .bin/ci/chaos/*.json docs/reference/chaos
	go run ./cmd/chaos report docs/reference/chaos --runs --into docs/internals/fault-injection.md

demo: need-go ## start the bank on three nodes of this machine
	go run ./cmd/demo-bank dev

generate: need-go ## generate code from proto/
	proto/generate.sh

ci: ## what every change must pass; '.ci/run full' runs everything
	@.ci/run

.PHONY: need-go need-lint
need-go:
	@command -v go >/dev/null || { echo "make: go is missing; install the version that go.mod names" >&2; exit 1; }

need-lint: need-go
	@test -x .bin/golangci-lint || { echo "make: .bin/golangci-lint is missing; '.ci/run lint' installs the pinned version" >&2; exit 1; }
