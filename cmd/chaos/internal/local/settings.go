package local

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The ports are below the ephemeral range, so that no outgoing connection can take one before its node listens.
const firstPort, portBlocks, blockSize = 31_000, 440, 4

// reserved matches the variables that could connect a node to a real deployment, or hide it from the test. They include
// the variables of the platform on which a CI job runs.
var reserved = regexp.MustCompile(`^(HOLDFAST_(STORE|JOURNAL|DATA|DISCOVERY|(REQUIRED_)?CONTACT_POINTS|(NO_)?NEW_CLUSTER_ENABLED|` +
	`NAME|ADVERTISE|APP_VERSION|(API|CLUSTER)_ADDR|MANAGEMENT_\w+|CLUSTER_TLS_\w+|TLS_SERVER_NAME|URL|DEV_NODE)|` +
	`ECS_CONTAINER_METADATA_URI\w*|ECS_AGENT_URI|KUBERNETES_SERVICE_HOST)(=|$)`)

func filterEnvironment(environ []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), reserved.MatchString)
}

// checkArgs rejects the flags that correspond to reserved variables.
func checkArgs(args []string) error {
	for _, arg := range args {
		flag, _, _ := strings.Cut(arg, "=")
		variable := "HOLDFAST_" + strings.ToUpper(strings.ReplaceAll(strings.TrimLeft(flag, "-"), "-", "_"))
		if strings.HasPrefix(flag, "-") && variable != "HOLDFAST_URL" && reserved.MatchString(variable) {
			return fmt.Errorf("%s cannot be passed to the program, because the test sets the store, the discovery and the addresses; to choose a store, pass --store before --", flag)
		}
	}
	return nil
}

// reservePorts returns three free addresses. Concurrent runs do not use them until the returned listener is closed.
func reservePorts(ctx context.Context) (lock net.Listener, addrs []string, err error) {
	for _, block := range rand.Perm(portBlocks) {
		lock, addrs, err = reserveBlock(ctx, firstPort+block*blockSize)
		if err == nil {
			return lock, addrs, nil
		}
	}
	return nil, nil, fmt.Errorf("there are no free ports for a node: %w", err)
}

func reserveBlock(ctx context.Context, first int) (lock net.Listener, addrs []string, err error) {
	lock, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(first))
	if err != nil {
		return nil, nil, err
	}

	for port := first + 1; port < first+blockSize; port++ {
		probe, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:"+strconv.Itoa(port))
		if err != nil {
			_ = lock.Close()
			return nil, nil, err
		}
		addrs = append(addrs, probe.Addr().String())
		_ = probe.Close()
	}
	return lock, addrs, nil
}
