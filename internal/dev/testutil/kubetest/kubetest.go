// Package kubetest simulates the environment of a Kubernetes pod, with an API server on loopback.
package kubetest

import (
	"embed"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"testing"
)

// Token that the pod has at first.
const Token = "first-token"

// Namespace of the pod.
const Namespace = "bank"

// InPod serves h as the API server, and returns the directory of the pod's service account.
func InPod(t *testing.T, h http.Handler) string {
	t.Helper()
	s := httptest.NewTLSServer(h)
	t.Cleanup(s.Close)
	at, err := url.Parse(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", at.Hostname())
	t.Setenv("KUBERNETES_SERVICE_PORT", at.Port())
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	for name, text := range map[string]string{"token": Token, "namespace": Namespace, "ca.crt": string(ca)} {
		Write(t, dir, name, text)
	}
	return dir
}

//go:embed answers
var answers embed.FS

// Answer returns an answer that a real API server gave; answers/record made them.
func Answer(t *testing.T, name string) []byte {
	t.Helper()
	raw, err := answers.ReadFile("answers/" + name + ".json")
	if err != nil {
		t.Error(err)
	}
	return raw
}

// Write replaces a file of the service account.
func Write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
