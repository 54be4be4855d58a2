name: scheduled

# Runs the long steps of the day, as listed in .ci/long-steps.yaml, with a seed that is derived from the date.
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      date:
        description: The day whose steps and seed to use, such as 2026-12-26. Defaults to today.

permissions:
  contents: read

jobs:
  long-steps:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # for network namespaces, mounts and control groups
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some steps build releases from the history
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/holdfast-ci
          key: scheduled-${{ hashFiles('go.sum') }}-${{ github.run_id }}
          restore-keys: scheduled-${{ hashFiles('go.sum') }}-
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2 # for the step postgresql-newest
        with:
          init-shell: none
      - run: .ci/run scheduled "$DATE"
        env:
          DATE: ${{ inputs.date }}
          REPEAT_MINUTES: 240 # the step is alone on its day

  # Shows whether a new release of Go breaks Holdfast, before .ci/newest-go is changed to it.
  stable-go:
    runs-on: ubuntu-latest
    container: golang:latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: go version && .ci/run test && go test -C holdfastvet ./...

  # Runs the README's commands on the other systems that developers use.
  laptops:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: .ci/first-run
      - if: ${{ !cancelled() }}
        run: go test -short ./...
