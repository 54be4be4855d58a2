# The steps that take too long for every change. 'make affected BASE=main' reads this file to list the steps that a change
# needs, and '.ci/run scheduled' to run each step once a week. '.ci/run full' runs them in this order.
# '.ci/run release' omits the weekly steps, which check the tests, search without end, or only measure.
steps:
  - {name: build, day: Monday, covers: "builds for Linux, macOS and Windows"}
  - {name: fuzz, day: Monday, weekly: true, covers: "every fuzz target"}
  - {name: histories, day: Tuesday, covers: "more histories in both simulators, and the bugs planted in the protocol"}
  - {name: planted, day: Wednesday, weekly: true, covers: "the bugs planted in whole nodes"}
  - {name: repeat, day: Thursday, weekly: true, covers: "each test on virtual time, up to 300 times; REPEAT_PACKAGES selects packages, REPEAT_MINUTES sets the duration"}
  - {name: scale, day: Tuesday, covers: "a cluster of 1,000 members"}
  - {name: race-all, day: Friday, covers: "the race detector on all packages"}
  - {name: observability, day: Monday, covers: "the dashboard and the alerts, in Prometheus's checker"}
  - {name: openapi, day: Monday, covers: "schemathesis, and generated clients in TypeScript, Go and Python"}
  - {name: stores, day: Friday, covers: "all PostgreSQL tests, both DynamoDB emulators, and a full disk"}
  - {name: aws, day: Monday, covers: "discovery, deployment and the manual's aws commands, on an emulator"}
  - {name: deploy, day: Saturday, covers: "building and running the images, and their size"}
  - {name: ecs, day: Saturday, covers: "rolling updates on simulated ECS (needs root)"}
  - {name: kubernetes, day: Saturday, covers: "rolling updates on a real control plane (needs root)"}
  - {name: lab, day: Sunday, covers: "recovery times (needs root)"}
  - {name: memory, day: Thursday, covers: "5 GB of state and 100,000 waiting workflows on nodes with 512 MiB (needs root)"}
  - {name: formation, day: Sunday, covers: "thirty nodes that start concurrently (needs root)"}
  - {name: chaos, day: Tuesday, covers: "a bank under faults (needs root)"}
  - {name: manual, day: Sunday, covers: "the manual's commands that measure or break things (needs root)"}
  - {name: pekko, day: Friday, weekly: true, covers: "the comparison with Apache Pekko"}

# A changed file needs the steps of every rule that matches it. A path is a file, a directory without its subdirectories, or
# a directory followed by /** to include them. Every Go package must match a rule that has no condition. A rule without
# steps explains under "exempt" why the required checks are sufficient.
rules:
  - paths: [cluster/**, internal/protocol, internal/wire/**, proto/**, remote/**, sbr/**, internal/wait/**]
    steps: [histories, planted, scale, lab, chaos]
  - paths: [bootstrap, bootstrap/platform, cluster/generation]
    steps: [formation, histories]
  - paths: [actor, sharding/**, pubsub, internal/call/**]
    steps: [histories, planted, chaos]
  - paths: [persistence, persistence/projection/**, internal/record/**, internal/call/requestlog]
    steps: [histories, planted, stores, chaos]
  - paths: [workflow, schedule, internal/encoding/**, internal/node/wakeup]
    steps: [histories, chaos]
  - paths: [workflow, internal/call/handover, internal/compat/replies, internal/compat/waits, internal/compat/waits_test.go, internal/compat/long_steps_test.go, internal/compat/outage_steps_test.go]
    steps: [ecs]
  - paths: [sharding, sharding/passivation, internal/call/admission, workflow, app/memory.go, ecslab/internal/memorylimit/**]
    steps: [memory]
  - paths: [persistence/journal/**, cmd/demo-bank/internal/statement]
    steps: [stores]
  - paths: [persistence/journal/memory, internal/testkit/mutant]
    steps: [planted]
  - paths: [chaos/**, cmd/chaos, cmd/demo-bank/**, problems, internal/node/diagnosis, internal/node/storewatch]
    steps: [histories, chaos]
  - paths: [internal/sim/**, holdfasttest]
    steps: [histories, planted]
  - paths: [., coordinatedshutdown, app, ecslab/**, cmd/ecslab, internal/node/environment, internal/cli/interrupt]
    steps: [ecs, lab]
  - paths: [httpapi, internal/node/management, cmd/holdfast]
    steps: [chaos]
  - paths: [bootstrap/discovery/**, bootstrap/ecstask, internal/platform/awsapi, internal/platform/ecslink, chaos/onecs]
    steps: [aws]
  - paths: [deploy/ecs/**, docs/how-to/break-it.md, docs/how-to/deploy-on-ecs.md, docs/how-to/ecs-operate.md, docs/how-to/use-dynamodb.md]
    steps: [aws]
  - paths: [bootstrap/discovery/kubernetes, bootstrap/kubepod, internal/platform/kubeapi, ecslab/kubelet, .ci/kubernetes/**]
    steps: [kubernetes]
  - paths: [api/**, internal/encoding/jsontype]
    steps: [openapi]
  - paths: [observe/**]
    steps: [observability]
  - paths: [deploy/**, app/internal/deployfiles]
    steps: [deploy, ecs, kubernetes]
  - paths: [go.mod, cmd/demo-bank/**, cmd/demo-chat/**]
    steps: [build, deploy]
  - paths: [app/internal/supervisor, app/internal/devlog, app/internal/devproxy, cmd/**, internal/nodetest/**]
    steps: [build, race-all]
  - paths: [bench/**, docs/reference/benchmarks.md, docs/reference/recovery-times.md, docs/explanation/simulation.md, docs/how-to/break-it.md]
    steps: [manual]
  - paths: [bench/pekko/**]
    steps: [pekko]

  # These rules apply if a Go file in the changed file's directory matches the regular expression.
  - paths: ["**"]
    ifPackageHas: '(?m)^func Fuzz'
    steps: [fuzz]
  - paths: ["**"]
    ifPackageHas: '(synctest|holdfasttest|memnet|shardtest|workflowtest)"\n'
    steps: [repeat, race-all]

  - paths: [docs, examples/**, holdfastvet, internal/archtest, internal/compat/**]
    exempt: the required checks run all of their tests
  - paths: [internal/testkit/**, persistence/persistencetest, workflow/workflowtest]
    exempt: only tests use them, and the required checks run those tests
  - paths: [httpapi/dashboard]
    exempt: the required step browser tests the page
  - paths: [seal, internal/cli, internal/httpresponse, internal/input/**]
    exempt: they depend on no server, network or platform
