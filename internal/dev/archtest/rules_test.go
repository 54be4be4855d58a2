package archtest

const module = "github.com/holdfast-go/holdfast"

// A layer may import packages from itself and from the layers before it. A pattern is a package's path from the module
// root, "." for the root package, or a path that ends in "/**" for a package and all below it. The longest pattern applies.
type layer struct {
	name     string
	patterns []string
}

// rules is an architecture.
type rules struct {
	layers []layer
	// pure lists packages that decide; pureFiles lists such files in packages
	// that also act, by the glob of their path.
	pure      []string
	pureFiles []string
	// pureMay lists what pure code may import from outside the module.
	pureMay []string
	// homes says for third-party module prefixes where they may be imported.
	homes map[string][]string
	// anyLibrary lists the packages that homes does not restrict.
	anyLibrary []string
}

var house = rules{
	layers: []layer{
		{"values", []string{
			"cluster/**", "remote", "proto/**", "deploy/**",
			"internal/cli/**", "internal/encoding/**", "internal/input/**", "internal/wait/**", "internal/wire/field",
		}},
		{"deciders", []string{
			"internal/protocol/**", "problems", "sbr",
			"sharding/allocation", "sharding/passivation", "sharding/internal/eviction", "sharding/internal/frequent",
		}},
		{"ports", []string{
			"actor", "bootstrap/discovery/**", "bootstrap/internal/**", "bootstrap/platform",
			"persistence/journal/**", "persistence/internal/pipeline",
			"internal/platform/**", "internal/record/**", "internal/remote", "internal/wire",
		}},
		{"shells", []string{
			"bootstrap/**", "coordinatedshutdown", "persistence/**", "pubsub", "schedule", "seal", "sharding/**", "workflow/**",
			"internal/call/**", "internal/cluster/**", "internal/record/sweep", "internal/server/**", "internal/wiring/**",
		}},
		{"edge", []string{"httpapi/**", "observe", "internal/node/**", "internal/telemetry"}},
		{"root", []string{"."}},
		{"API", []string{"api/**", "sharding/protoactor/grain"}},
		{"main", []string{"app/**"}},
		{"tests", []string{
			"holdfasttest/**", "persistence/persistencetest", "persistence/journal/journaltest", "workflow/workflowtest",
			"persistence/journal/internal/archivetest", "persistence/journal/internal/yeartest", "bench/**", "ecslab/**",
			"internal/dev/**", "internal/testkit/**",
		}},
		{"programs", []string{"cmd/**", "examples/**", "holdfastvet"}},
	},
	anyLibrary: []string{"bench/**", "ecslab/**", "internal/dev/chaos/**", "internal/dev/lab/**", "internal/dev/sim/**"},
	pure: []string{
		"cluster/member", "sbr", "internal/encoding/clip", "internal/dev/lab/balancer", "internal/dev/lab/service", "internal/protocol/**",
		"sharding/allocation", "sharding/passivation", "sharding/internal/eviction", "sharding/internal/frequent",
	},
	pureFiles: []string{"bootstrap/decide*.go", "coordinatedshutdown/phases*.go"},
	pureMay: []string{
		"bytes", "cmp", "container/heap", "encoding/binary", "errors", "fmt", "hash/fnv", "iter", "maps", "math",
		"math/bits", "net/netip", "slices", "sort", "strconv", "strings", "time", "unicode", "unicode/utf8",
	},
	homes: map[string][]string{
		"github.com/alecthomas/kong":                            {"cmd/chaos", "cmd/ecslab", "cmd/holdfast"},
		"github.com/alexflint/go-arg":                           {"app", "internal/dev/testutil/porttest"},
		"github.com/asynkron/protoactor-go":                     {"actor", "examples/raffle/**", "internal/dev/compat/actors", "sharding/protoactor/**"},
		"github.com/aws/aws-sdk-go-v2/service/dynamodb":         {"cmd/demo-bank/internal/statement", "persistence/journal/dynamodb", "persistence/projection/dynamoview"},
		"github.com/aws/aws-sdk-go-v2/service/ecs":              {"cmd/chaos", "bootstrap/discovery/ecs", "bootstrap/ecstask"},
		"github.com/aws/aws-sdk-go-v2/service/servicediscovery": {"internal/platform/cloudmap"},
		"github.com/chromedp":                                   {"internal/dev/testutil/browsertest"},
		"github.com/coder/websocket":                            {"cmd/demo-chat/**", "api", "bench/sockets", "examples/chargers"},
		"github.com/go-chi/chi":                                 {"api", "httpapi"},
		"github.com/go-logr/logr":                               {"app"},
		"github.com/standard-webhooks":                          {"api"},
		"github.com/google/jsonschema-go":                       {"internal/input/constraints"},
		"github.com/hashicorp/raft":                             {"internal/cluster", "internal/cluster/internal/raftnet", "internal/cluster/internal/replica"},
		"github.com/jackc/pgx":                                  {"cmd/**", "persistence/journal/postgres/**"},
		"github.com/nats-io":                                    {"examples/shop/**"},
		"github.com/netresearch/go-cron":                        {"schedule"},
		"github.com/prometheus":                                 {"cmd/**", "internal/telemetry"},
		"github.com/santhosh-tekuri/jsonschema":                 {"internal/dev/testutil/openapicheck"},
		"github.com/swaggest/swgui":                             {"cmd/demo-bank/internal/page"},
		"go.opentelemetry.io/otel":                              {"app", "internal/platform/otelenv", "internal/telemetry", "observe", "sharding/protoactor", "sharding/protoactor/grain"},
		"go.yaml.in/yaml":                                       {"ecslab/template", "internal/dev/testutil/longsteps"},
		"golang.org/x/text":                                     {"cmd/demo-chat/**", "internal/encoding/unicode15", "internal/input/textfile", "persistence/journal/archive"},
		"google.golang.org/grpc":                                {"proto/**", "internal/remote", "sharding/protoactor/grain", "examples/wallet/**"},
		"google.golang.org/protobuf":                            {"internal/encoding/codec", "internal/wire", "internal/wire/field", "proto/**", "internal/remote", "sharding/protoactor/**", "examples/raffle/internal/rafflepb", "examples/wallet/**", "internal/dev/testutil/testpb", "sharding"},
		"modernc.org/sqlite":                                    {"persistence/journal/sqlite"},
	},
}

// clock lists the functions of package time that read or wait for the clock.
var clock = []string{"After", "AfterFunc", "NewTicker", "NewTimer", "Now", "Since", "Sleep", "Tick", "Until"}
