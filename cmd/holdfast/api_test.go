package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/httpapi"
	"github.com/holdfast-go/holdfast/internal/dev/testutil/certtest"
)

// Nodes with dynamic addresses share a certificate that contains only a name.
func TestServerNameOverridesHost(t *testing.T) {
	dir, authority := t.TempDir(), certtest.New(t, "nodes")
	ca, files := filepath.Join(dir, "ca.pem"), httpapi.TLS{CertFile: filepath.Join(dir, "node.crt"), KeyFile: filepath.Join(dir, "node.key")}
	cert, key := authority.Issue(t, "node.bank.internal")
	certtest.Write(t, ca, authority.PEM)
	certtest.Write(t, files.CertFile, cert)
	certtest.Write(t, files.KeyFile, key)
	node := fakeNode{list: recordedList(t)}
	url := strings.Replace(serve(t, httpapi.Config{Cluster: node, Shards: node, Access: httpapi.Access{TLS: files}}), "http", "https", 1)
	for name, connects := range map[string]bool{"node.bank.internal": true, "other.bank.internal": false, "": false} {
		if code, _, errOut := play("members", "--url", url, "--cacert", ca, "--server-name", name); (code == 0) != connects {
			t.Errorf("--server-name %q: got exit code %d and %q, want success %v", name, code, errOut, connects)
		}
	}
}
